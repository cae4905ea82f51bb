//go:build vm

package faults

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

const (
	root = "../../build/"
	// bootTime and settleTime end a wait for what never comes; they judge no time.
	bootTime   = 5 * time.Minute
	settleTime = 4 * time.Minute
	// replicaSize takes long enough to fill and to compare for a fault to come in the middle.
	replicaSize = 256 << 20
	// defaultDuration of the faults, without boot and checks.
	defaultDuration = "10m"
)

const nothingLost = "nothing that was acknowledged is lost or altered"

// firstSteps are events of a first boot, in order.
var firstSteps = []string{
	"authority.consent", "replication.created", "authority.granted", "replication.promoted", inMkfs, "metadata.formatted",
	"metadata.mounted", "metadata.master-started", "authority.formed", "address.announced",
}

// inMkfs is no event: it is seen on a replica's disk.
const inMkfs = "mkfs"

// formatted reports whether something is at the beginning of the machine's replica, and whether ext4's superblock is.
func formatted(m *lab.Machine) (begun, whole bool) {
	const magicAt, magic = 1024 + 0x38, "\x53\xef"

	disk, err := os.Open(filepath.Join(m.Dir, "replica.img"))
	if err != nil {
		return false, false
	}
	defer disk.Close()

	head := make([]byte, 64<<10)
	_, _ = disk.ReadAt(head, 0)

	return bytes.Count(head, []byte{0}) < len(head), bytes.HasPrefix(head[magicAt:], []byte(magic))
}

// awaitStep of a first boot on the machine.
func awaitStep(ctx context.Context, m *lab.Machine, step string) error {
	if step != inMkfs {
		return lab.AwaitEvent(ctx, m, 0, step)
	}

	err := lab.AwaitEvent(ctx, m, 0, "replication.promoted")

	for ; err == nil; err = ctx.Err() {
		if begun, _ := formatted(m); begun {
			break
		}

		time.Sleep(time.Millisecond)
	}

	return err
}

// TestFirstBoot cuts the power of all machines in each step of making a cluster of blank
// disks. They are started again, and nobody has to do anything else.
func TestFirstBoot(t *testing.T) {
	only, err := regexp.Compile(os.Getenv("ONLY"))
	require.NoError(t, err, "ONLY")

	if !slices.ContainsFunc(firstSteps, only.MatchString) {
		require.Equal(t, "used", only.String(), "nothing in a first boot matches ONLY: there are %q and \"used\"", firstSteps)
		t.Skip("ONLY=used")
	}

	report := &lab.Report{Name: "first-boot"}
	require.NoError(t, report.Begin(root+"reports"))

	for _, step := range firstSteps {
		if !only.MatchString(step) {
			continue
		}

		t.Run(step, func(t *testing.T) {
			r, stop := newRun(t, "", rand.Uint64N(1_000_000))
			defer stop()

			r.report = report
			defer r.end()

			r.firstBoot(step)
		})
	}
}

func (r *run) firstBoot(step string) {
	r.doing = "a first boot in which all lose their power at " + step

	ctx, cancel := context.WithTimeout(r.ctx, 2*bootTime)
	defer cancel()

	cluster, err := lab.New(ctx, r.options())
	require.NoError(r, err)

	r.cluster = &lab.Booted{Cluster: cluster}
	told := make(chan error, len(cluster.Machines))

	for _, m := range cluster.Machines {
		require.NoError(r, m.PowerOn())

		go func() { told <- awaitStep(ctx, m, step) }()
	}

	require.NoError(r, <-told)

	for _, m := range cluster.Machines {
		cluster.PowerCut(m)
	}

	for _, m := range cluster.Machines {
		_, whole := formatted(m)
		require.False(r, step == inMkfs && whole, "the power cut came too late")
	}

	r.cluster, err = cluster.Boot(ctx)
	require.NoError(r, err)

	r.began = time.Now()
	r.settle("a power cut at " + step)
	r.check("FirstBoot", "a first boot in which all lose their power at "+step+" ends with a cluster")
}

// newRun ends with the test, or at a Ctrl-C.
func newRun(t *testing.T, name string, seed uint64) (*run, context.CancelFunc) {
	t.Helper()

	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)

	return &run{T: t, ctx: ctx, seed: seed, report: &lab.Report{Name: name}}, stop
}

// TestRandomFaults runs rounds of faults for DURATION, of those that ONLY matches, and holds
// what the clients were told against what is there after each few of them. Then it begins
// anew with another seed, or with SEED again.
func TestRandomFaults(t *testing.T) {
	only, err := regexp.Compile(os.Getenv("ONLY"))
	require.NoError(t, err, "ONLY")

	duration, err := time.ParseDuration(cmp.Or(os.Getenv("DURATION"), defaultDuration))
	require.NoError(t, err, "DURATION")

	r, stop := newRun(t, "soak", seed(t))
	defer stop()
	defer r.end()

	r.boot()

	for {
		r.cluster.Logf("seed %d: `make soak SEED=%d ONLY='%s'` repeats the plan", r.seed, r.seed, only)

		for planner, n := NewPlanner(r.seed), 0; n < chapter && time.Since(r.began) < duration; n++ {
			round, err := planner.NextOf(only)
			require.NoError(r, err)
			r.round(round)
		}

		if time.Since(r.began) >= duration || t.Failed() {
			break
		}

		r.endChapter()
		r.seed = seed(t)
	}

	r.check("NothingLost", nothingLost)
}

// seed is SEED, or a new one.
func seed(t *testing.T) uint64 {
	t.Helper()

	text := os.Getenv("SEED")
	if text == "" {
		return rand.Uint64N(1_000_000)
	}

	given, err := strconv.ParseUint(text, 10, 64)
	require.NoError(t, err, "SEED")

	return given
}

// boot a cluster and put clients to work on every machine of it.
func (r *run) boot() {
	r.doing = "a cluster is made of blank disks"

	// A report that has cases is one of several clusters.
	if len(r.report.Cases) == 0 {
		require.NoError(r, r.report.Begin(root+"reports"))
	}

	ctx, cancel := context.WithTimeout(r.ctx, bootTime)
	defer cancel()

	booted, err := lab.Boot(ctx, r.options())
	if booted != nil {
		r.cluster = booted
	}

	require.NoError(r, err)

	r.began = time.Now()
	r.settle("at first")
}

func (r *run) options() lab.Options {
	image, err := lab.SelectedImage(root)
	require.NoError(r, err)

	return lab.Options{
		Dir: root + "lab/faults", Image: image, Agent: root + "lab/agent", Seed: r.seed, Backup: r.backup, Progress: os.Stdout,
		ReplicaSize: replicaSize,
	}
}
