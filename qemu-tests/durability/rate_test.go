//go:build vm

package durability

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
	"antler/services/metadata"
	"antler/services/mfs/files"
)

const (
	// The host's speed varies within tens of seconds, so the modes alternate often, and each goes first equally often.
	rateRounds = 10
	rateTime   = 3 * time.Second
	// rateTarget is the target for the safe setting's rate, in percent of the rate with MooseFS's default.
	rateTarget = 60
)

// rates are the workloads and their numbers of concurrent clients. Only namespace operations have a target. A small
// file takes several metadata changes.
var rates = []struct {
	name, promise, kind string
	clients, target     int
}{
	{"NamesOne", "with the safe setting, one client keeps most of MooseFS's default rate of namespace operations", "names", 1, rateTarget},
	{"NamesEight", "with the safe setting, eight clients keep most of MooseFS's default rate of namespace operations", "names", 8, rateTarget},
	{"FilesOne", "relative rate of one client that writes small files", "files", 1, 0},
	{"FilesEight", "relative rate of eight clients that write small files", "files", 8, 0},
}

// TestRate runs the workloads while the same mfsmaster process alternates between the two modes. Chunks are flushed in
// both.
func TestRate(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*timeout)
	defer cancel()

	for _, r := range rates {
		writeCase(t, lab.Case{Name: r.name, Promise: r.promise, Failures: []string{"the test did not finish"}})
	}

	image, err := lab.OpenImage(root + "image")
	require.NoError(t, err)

	booted, err := lab.Boot(ctx, lab.Options{
		Dir: filepath.Join(root, "lab/rate"), Image: image, Agent: root + "lab/agent", Seed: 1, Progress: os.Stdout,
	})
	if booted != nil {
		defer booted.Close()
	}

	require.NoError(t, err)

	c := booted.Cluster
	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	// An online verify takes most of the time of the emulated CPUs.
	c.Logf("waiting for the online verify")
	require.NoError(t, c.AwaitVerified(ctx, serving))

	_, err = serving.Console().Run(ctx, "test -s "+filepath.Join(metadata.DataPath, files.Journal))
	require.NoError(t, err, "the changelog journal is missing although the disks support write-through")

	done := make([]map[saveMode]float64, len(rates))

	modes := []saveMode{flushed, background}

	for range rateRounds {
		slices.Reverse(modes)

		for i, r := range rates {
			if done[i] == nil {
				done[i] = map[saveMode]float64{}
			}

			for _, mode := range modes {
				require.NoError(t, setSaveMode(ctx, serving, mode))

				n := count(ctx, t, c.Machine("n3"), "%s %s %d %s", r.kind, booted.Volume, r.clients, rateTime)
				c.Logf("%5.1f %s, %d clients, mode %d", n, r.kind, r.clients, mode)
				done[i][mode] += n
			}
		}
	}

	for i, r := range rates {
		percent := int(100 * done[i][flushed] / done[i][background])
		recordCase(t, lab.Case{Name: r.name, Promise: r.promise, Passed: percent >= r.target, Figures: map[string]any{
			"safe_per_second": perSecond(done[i][flushed], rateRounds*rateTime), "default_per_second": perSecond(done[i][background], rateRounds*rateTime),
			"rate_percent": percent, "target_percent": r.target,
		}})
	}
}

// count runs a timed agent command, and returns the number of operations that it completed.
func count(ctx context.Context, t *testing.T, m *lab.Machine, format string, args ...any) float64 {
	t.Helper()

	output, err := m.Console().Run(ctx, lab.Agent+" "+fmt.Sprintf(format, args...))
	require.NoError(t, err, output)

	n, err := strconv.ParseFloat(strings.TrimSpace(output), 64)
	require.NoError(t, err)
	require.Positive(t, n)

	return n
}

func perSecond(n float64, in time.Duration) float64 { return float64(int(10*n/in.Seconds())) / 10 }

// recordCase merges a case into the report, and fails the test if the case did not pass.
func recordCase(t *testing.T, c lab.Case) {
	t.Helper()
	writeCase(t, c)

	if !c.Passed {
		t.Errorf("%s: %v", c.Promise, c.Figures)
	}
}

func writeCase(t *testing.T, c lab.Case) {
	t.Helper()

	report := lab.Report{Name: "durability", Partial: true}
	report.Add(c)
	require.NoError(t, report.Write(root+"reports", os.Stdout))
}
