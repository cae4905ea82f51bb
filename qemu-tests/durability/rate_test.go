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
	// The host's own speed wanders within tens of seconds, so the modes take turns often, and each is the first as often.
	rateRounds = 10
	rateTime   = 3 * time.Second
	// rateTarget is the part of the rate with MooseFS's default that the safe setting is to keep, in
	// percent.
	rateTarget = 60
)

// rates are what clients do, and how many of them at a time. The issue with a target is metadata;
// small files are several changes of it each.
var rates = []struct {
	name, promise, kind string
	clients, target     int
}{
	{"NamesOne", "one client changes names with the safe setting at most of the rate of MooseFS's own default", "names", 1, rateTarget},
	{"NamesEight", "and so do eight", "names", 8, rateTarget},
	{"FilesOne", "what is left of the rate of one client that writes small files", "files", 1, 0},
	{"FilesEight", "and of eight", "files", 8, 0},
}

// TestRate has clients work while one and the same mfsmaster goes from one mode to the other
// and back. Chunks are flushed in both.
func TestRate(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*timeout)
	defer cancel()

	for _, r := range rates {
		write(t, lab.Case{Name: r.name, Promise: r.promise, Failures: []string{"it did not come to its end"}})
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

	// While DRBD compares the replicas, emulated processors have time for little else.
	c.Logf("the replicas are compared first")
	require.NoError(t, c.AwaitVerified(ctx, serving))

	_, err = serving.Console().Run(ctx, "test -s "+filepath.Join(metadata.DataPath, files.Journal))
	require.NoError(t, err, "the disks can write through their caches, so there should be a journal")

	done := make([]map[saveMode]float64, len(rates))

	modes := []saveMode{flushed, background}

	for range rateRounds {
		slices.Reverse(modes)

		for i, r := range rates {
			if done[i] == nil {
				done[i] = map[saveMode]float64{}
			}

			for _, mode := range modes {
				require.NoError(t, reload(ctx, serving, mode))

				n := count(ctx, t, c.Machine("n3"), "%s %s %d %s", r.kind, booted.Volume, r.clients, rateTime)
				c.Logf("%5.1f %s, %d at a time, mode %d", n, r.kind, r.clients, mode)
				done[i][mode] += n
			}
		}
	}

	for i, r := range rates {
		percent := int(100 * done[i][flushed] / done[i][background])
		record(t, lab.Case{Name: r.name, Promise: r.promise, Passed: percent >= r.target, Figures: map[string]any{
			"safe_per_second": perSecond(done[i][flushed], rateRounds*rateTime), "default_per_second": perSecond(done[i][background], rateRounds*rateTime),
			"rate_percent": percent, "target_percent": r.target,
		}})
	}
}

// count has the agent do something for a while, and returns how often it did.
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

// record puts a case into the report, beside those of the other tests.
func record(t *testing.T, c lab.Case) {
	t.Helper()
	write(t, c)

	if !c.Passed {
		t.Errorf("%s: %v", c.Promise, c.Figures)
	}
}

func write(t *testing.T, c lab.Case) {
	t.Helper()

	report := lab.Report{Name: "durability", Partial: true}
	report.Add(c)
	require.NoError(t, report.Write(root+"reports", os.Stdout))
}
