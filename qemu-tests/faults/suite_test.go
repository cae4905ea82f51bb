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

	"antler/api/config"
	"antler/qemu-tests/lab"
)

const (
	root = "../../build/"
	// bootTimeout and settleTimeout stop a wait that hangs. They are not performance limits.
	bootTimeout   = 5 * time.Minute
	settleTimeout = 4 * time.Minute
	// replicaSize makes a resync or an online verify take long enough to inject a fault during it.
	replicaSize = 256 << 20
	// defaultDuration is how long faults are injected, excluding the boot and the checks.
	defaultDuration = "10m"
)

const nothingLost = "no acknowledged operation is lost or altered"

// firstBootSteps are the events of a first boot, in order.
var firstBootSteps = []string{
	"authority.consent", "replication.created", "authority.granted", "replication.promoted", inMkfs, "metadata.formatted",
	"metadata.mounted", "metadata.master-started", "authority.formed", "address.announced",
}

// inMkfs is a step without an event. It is detected by reading the replica's disk.
const inMkfs = "mkfs"

// formatted reports whether the start of the machine's replica has any data, and whether it has an ext4 superblock.
func formatted(m *lab.Machine) (begun, complete bool) {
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

// awaitStep waits until the machine reaches a step of the first boot.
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

// TestFirstBoot cuts the power of all machines in each step of the bootstrap from blank disks. Once they are powered
// on again, the cluster must form without operator action.
func TestFirstBoot(t *testing.T) {
	skipWithoutDRBD(t)

	only, err := regexp.Compile(os.Getenv("ONLY"))
	require.NoError(t, err, "ONLY")

	if !slices.ContainsFunc(firstBootSteps, only.MatchString) {
		require.Equal(t, "used", only.String(), "ONLY matches no first boot step: choose from %q and \"used\"", firstBootSteps)
		t.Skip("ONLY=used")
	}

	report := &lab.Report{Name: "first-boot"}
	require.NoError(t, report.Begin(root+"reports"))

	for _, step := range firstBootSteps {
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
	r.activity = "a first boot with a power cut of all nodes at " + step

	ctx, cancel := context.WithTimeout(r.ctx, 2*bootTimeout)
	defer cancel()

	cluster, err := lab.New(ctx, r.options())
	require.NoError(r, err)

	r.cluster = &lab.Booted{Cluster: cluster}
	reached := make(chan error, len(cluster.Machines))

	for _, m := range cluster.Machines {
		require.NoError(r, m.PowerOn())

		go func() { reached <- awaitStep(ctx, m, step) }()
	}

	require.NoError(r, <-reached)

	for _, m := range cluster.Machines {
		cluster.PowerCut(m)
	}

	for _, m := range cluster.Machines {
		_, complete := formatted(m)
		require.False(r, step == inMkfs && complete, "the power cut came too late")
	}

	r.cluster, err = cluster.Boot(ctx)
	require.NoError(r, err)

	r.began = time.Now()
	r.settle("a power cut at " + step)
	r.check("FirstBoot", "a first boot with a power cut of all nodes at "+step+" forms a cluster")
}

// selectedSetup returns the setup that LAB and ENGINE select.
func selectedSetup() Setup {
	return Setup{Native: lab.Native(), Raft: lab.Engine() == config.ReplicationRaft}
}

// reportName keeps the reports of the setups apart.
func (s Setup) reportName(suite string) string {
	switch {
	case s.Native:
		return suite + "-native"
	case s.Raft:
		return suite + "-raft"
	default:
		return suite
	}
}

// skipWithoutDRBD skips a test of DRBD's replicas if another engine is selected.
func skipWithoutDRBD(t *testing.T) {
	t.Helper()

	if selectedSetup().Raft {
		t.Skip("this test needs QEMU and DRBD")
	}
}

// newRun returns a run whose context is canceled at the end of the test, or by Ctrl-C.
func newRun(t *testing.T, name string, seed uint64) (*run, context.CancelFunc) {
	t.Helper()

	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)

	return &run{T: t, ctx: ctx, setup: selectedSetup(), seed: seed, report: &lab.Report{Name: name}}, stop
}

// TestRandomFaults runs random rounds that match ONLY for DURATION, and checks the clients' histories every
// checkpointRounds rounds. After each checkpoint it starts a new plan, with a new seed or with SEED again.
func TestRandomFaults(t *testing.T) {
	only, err := regexp.Compile(os.Getenv("ONLY"))
	require.NoError(t, err, "ONLY")

	duration, err := time.ParseDuration(cmp.Or(os.Getenv("DURATION"), defaultDuration))
	require.NoError(t, err, "DURATION")

	r, stop := newRun(t, selectedSetup().reportName("soak"), seed(t))
	defer stop()
	defer r.end()

	r.boot()

	for {
		r.cluster.Logf("seed %d: `make soak SEED=%d ONLY='%s'` repeats the plan, with the same LAB and ENGINE", r.seed, r.seed, only)

		for planner, n := NewPlanner(r.seed, r.setup), 0; n < checkpointRounds && time.Since(r.began) < duration; n++ {
			round, err := planner.NextMatching(only)
			require.NoError(r, err)
			r.round(round)
		}

		if time.Since(r.began) >= duration || t.Failed() {
			break
		}

		r.checkpoint()
		r.seed = seed(t)
	}

	r.check("NothingLost", nothingLost)
}

// seed returns SEED, or a random seed.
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

// boot boots a cluster and starts a client on every machine.
func (r *run) boot() {
	r.activity = "a cluster forms from blank disks"

	// A report that already has cases spans several clusters, and was begun by the first.
	if len(r.report.Cases) == 0 {
		require.NoError(r, r.report.Begin(root+"reports"))
	}

	ctx, cancel := context.WithTimeout(r.ctx, bootTimeout)
	defer cancel()

	booted, err := lab.Boot(ctx, r.options())
	if booted != nil {
		r.cluster = booted
	}

	require.NoError(r, err)

	r.began = time.Now()
	r.settle("the first boot")
}

func (r *run) options() lab.Options {
	image, err := lab.SelectedImage(root)
	require.NoError(r, err)

	return lab.Options{
		Dir: root + "lab/faults", Image: image, Agent: root + "lab/agent", Seed: r.seed, Backup: r.backup, Progress: os.Stdout,
		ReplicaSize: replicaSize, ReplicaDisk: true, DiskFaults: true,
	}
}
