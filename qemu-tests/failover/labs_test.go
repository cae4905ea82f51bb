//go:build vm

package failover

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"antler/api/config"
	"antler/qemu-tests/lab"
)

// onlyDRBD skips a test of DRBD, or of its roles: two replicas, a witness and metaloggers.
func onlyDRBD(t *testing.T) {
	t.Helper()

	if lab.Engine() != config.ReplicationDRBD {
		t.Skip("needs ENGINE=drbd")
	}
}

// onlyRaft skips a test of the raft engine.
func onlyRaft(t *testing.T) {
	t.Helper()

	if lab.Engine() != config.ReplicationRaft {
		t.Skip("needs ENGINE=raft")
	}
}

// onlyNative skips a test that needs more machines or operations than emulation can run.
func onlyNative(t *testing.T) {
	t.Helper()

	if !lab.Native() {
		t.Skip("needs LAB=native")
	}
}

// parallelIfNative marks a test with a cluster of its own as parallel. Emulated clusters would starve each other of CPU.
func parallelIfNative(t *testing.T) {
	t.Helper()

	if lab.Native() {
		t.Parallel()
	}
}

// scaled converts a waiting time for emulated machines to one for the selected lab.
func scaled(emulated time.Duration) time.Duration {
	if lab.Native() {
		return emulated / 4 * time.Duration(lab.TimeoutMultiplier())
	}

	return emulated
}

// scenarioTimeout returns the time after which a test has hung.
func scenarioTimeout() time.Duration { return min(timeout, 2*scaled(timeout)) }

// awaitRecovered waits until the cluster is healthy. A native test does not wait for a second copy of the chunks that
// were in flight during a fault, because MooseFS takes up to five minutes to notice them at any speed.
func awaitRecovered(ctx context.Context, c *lab.Cluster) error {
	if lab.Native() {
		return c.AwaitSettled(ctx)
	}

	return c.AwaitCopies(ctx)
}

// benchmarking reports whether this run measures. Its native disks then flush to the host's disk. Those of the tests
// have a cache of their own, which a power cut damages and which a busy host disk does not slow down.
func benchmarking() bool {
	flag.Parse()

	return flag.Lookup("test.bench").Value.String() != ""
}

// setProfile sets the timing profile that PROFILE names, if any. With the default profile, a host that is busy with
// something else can cause a failover, which the tests would take for a result of their fault.
func setProfile(ctx context.Context, c *lab.Cluster) error {
	profile := os.Getenv("PROFILE")
	if profile == "" {
		return nil
	}

	_, err := c.CLI(root+"bin/antlerctl").Run(ctx, "timing", "set", profile)

	return err
}

// beginAlone starts a scenario on a cluster of its own, with a workload on n1.
func beginAlone(t *testing.T, options lab.Options, promise string) *scenario {
	t.Helper()

	s := newScenario(t, promise)
	fmt.Printf("--- %s: %s\n", t.Name(), promise)

	options.Dir, options.Image, options.Seed, options.Progress = suite.cluster.Dir+"-"+s.result.Name, suite.cluster.Image, suite.seed, os.Stdout

	options.DiskFaults = suite.cluster.DiskFaults

	booted, err := lab.Boot(s.ctx, options)
	if booted != nil {
		s.cluster, s.volume, s.third = booted.Cluster, booted.Volume, nil
	}

	s.must(err)
	s.must(setProfile(s.ctx, s.cluster))

	s.marks, s.active = s.cluster.Marks(), s.awaitActive()
	s.startWorkload(s.cluster.Machines[0])

	return s
}
