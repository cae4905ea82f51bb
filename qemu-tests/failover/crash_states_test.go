//go:build vm

package failover

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/qemu-tests/lab"
	"antler/services/metadata"
)

// crashStates are the states that a crash or an operator can leave in mfsmaster's directory. The damage command
// creates each one while antlerd is stopped and cannot repair it. Then either the cluster recovers by itself, or the
// status reports the cause, and the fix command or an antlerctl restore resolves it.
//
// The states with a cause come first: a failed node is subject to a backoff, which the next test does not expect.
var crashStates = []struct{ name, damage, cause, fix string }{
	{
		name: "disk full", damage: "fallocate -l $(($(stat -f -c '%a * %S' .) - (1 << 20))) ../filler; ! cat /dev/zero >> ../filler",
		cause: diskFull, fix: "rm ../filler",
	},
	{
		name:   "a changelog is missing in the middle",
		damage: "cat $(ls -rv changelog.*.mfs) > ../whole; rm changelog.*.mfs; head -n -20 ../whole > changelog.2.mfs; tail -n 10 ../whole > changelog.0.mfs; chown --reference=. ../whole",
		cause:  changesMissing, fix: "mv ../whole changelog.0.mfs",
	},
	{
		name: "metadata of another file system", damage: "cp metadata.mfs.back.1 metadata.mfs.old && printf xx | dd of=metadata.mfs.old bs=1 seek=16 conv=notrunc",
		cause: twoFileSystems, fix: "rm metadata.mfs.old",
	},
	{
		name: "no changelog", damage: "rm changelog.*.mfs",
		cause: olderMetadata, fix: fromMetalogger,
	},
	{name: "no metadata", damage: "rm metadata*", cause: noMetadata, fix: fromMetalogger},
	{
		// The metalogger is at the same version as the replica, but mfsmaster cannot start from the replica.
		name: "metadata of another file system, not removed", damage: "cp metadata.mfs.back.1 metadata.mfs.old && printf xx | dd of=metadata.mfs.old bs=1 seek=16 conv=notrunc",
		cause: twoFileSystems, fix: fromMetalogger,
	},
	{name: "lock file that names a running process", damage: "echo 1 > .mfsmaster.lock"},
	{name: "torn changelog entry", damage: "printf '%d: 17954' $(($(tail -n 1 changelog.0.mfs | cut -d : -f 1) + 1)) >> changelog.0.mfs"},
	{name: "metadata.mfs half written", damage: "head -c 2000 metadata.mfs.back > metadata.mfs"},
	{name: "interrupted dump", damage: "head -c 2000 metadata.mfs.back > metadata.mfs.back.tmp"},
	{name: "dump interrupted between its renames", damage: "mv metadata.mfs.back metadata.mfs.back.tmp"},
	{name: "torn last dump", damage: "head -c 2000 metadata.mfs.back.1 > metadata.mfs.back"},
	{name: "older metadata in the emergency dump", damage: "cp metadata.mfs.back.1 metadata.mfs.emergency"},
	{name: "seemingly newer emergency dumps in the other locations", damage: plantEmergencyFiles},
}

// Why mfsmaster is not started. A full disk is a phase of the master. The other causes share the reason NOT_SERVING and
// differ only in their message, of which these are fragments.
const (
	diskFull       = "full"
	changesMissing = "are missing"
	twoFileSystems = "file systems"
	olderMetadata  = "newer data"
	noMetadata     = "no metadata"
)

// awaitRefusal waits until the status reports that mfsmaster is not started for that cause.
func (s *scenario) awaitRefusal(cause string) {
	s.Helper()

	if cause != diskFull {
		s.must(s.cluster.AwaitProblem(s.ctx, "NOT_SERVING", lab.AnyNode, cause, "antlerctl metadata sources"))

		return
	}

	s.must(s.cluster.AwaitStatus(s.ctx, "a master that is stopped by a full disk", func(status *antlerv1.ClusterStatus) bool {
		return status.GetServing().GetPhase() == diskFull && lab.HasProblem(status, "NOT_SERVING", lab.AnyNode)
	}))
}

// fromMetalogger is the fix of a state that cannot be repaired in place, and is restored from a metalogger.
const fromMetalogger = ""

// plantEmergencyFiles copies old metadata, with a version that was never reached, to every writable location where
// mfsmaster looks for an emergency dump (meta_emergency_locations in its metadata.c).
const plantEmergencyFiles = "cp metadata.mfs.back.1 /run/planted; printf x | dd of=/run/planted bs=1 seek=9 conv=notrunc; " +
	"for d in '' /tmp /var /usr /usr/share /usr/local /usr/local/var /usr/local/share; do cp /run/planted $d/metadata.mfs.emergency; done; test -e /tmp/metadata.mfs.emergency"

func TestPlannedCrashStates(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "after any crash state of the metadata, the cluster serves all its data or reports why it cannot")

	s.saveMetadata()
	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), minOps))

	// An edited changelog loses its records of interrupted writes, so a write in flight would wait for two minutes
	// (docs/limits.md).
	s.stopWorkload()

	dir := fmt.Sprintf("%s/states-%d", s.volume, time.Now().UnixNano())
	s.run(s.clientNode, "mkdir "+dir+" && echo made")

	restores := 0

	for i, state := range crashStates {
		s.active = s.awaitActive()
		s.cluster.Logf("%s (%s is active)", state.name, s.active.Name)

		s.run(s.clientNode, fmt.Sprintf("mkdir %s/%d && echo made", dir, i))
		s.cluster.MarkSuspended(s.active)
		crashed := s.inject(s.active, "kill -STOP $(pidof antlerd); kill -KILL $("+lab.MasterPIDs+"); while "+lab.MasterPIDs+" > /dev/null; do sleep 0.02; done; "+
			"(cd "+metadata.DataPath+" && { "+state.damage+"; } && chown --reference=. *); made=$?; kill -CONT $(pidof antlerd); (exit $made)")

		if state.cause != "" {
			s.awaitRefusal(state.cause)
			s.expectOutput("n3/metalogger", "metadata", "sources")
		}

		switch {
		case state.fix != "":
			s.repair(state.fix)
		case state.cause != "":
			s.restoreFrom("n3/metalogger")

			restores++
			s.expectOutput(fmt.Sprintf("/saved-%d", restores), "metadata", "sources") // the replica's previous content

			// The metaloggers start over after a restore, and the next state may need one.
			s.saveMetadata()
			s.awaitMetaloggers()
		}

		s.expectAnswer(s.reader(), "ls "+dir+" | wc -l", strconv.Itoa(i+1))
		s.cluster.Logf("service resumed after %.1f s", time.Since(crashed).Seconds())
	}

	s.result.Figures["states"] = len(crashStates)
	s.awaitMetaloggers()
	s.awaitHealthy()
	s.checkNoLoss()
}

// saveMetadata makes the master dump its metadata twice, so that the previous dump exists as well.
func (s *scenario) saveMetadata() {
	s.Helper()

	for range 2 {
		s.expectOutput("", "metadata", "backup", filepath.Join(s.TempDir(), "backup"))
	}
}

// restoreFrom previews and then runs a restore from the source, as antlerctl instructs the operator to.
func (s *scenario) restoreFrom(source string) {
	s.Helper()

	var plan antlerv1.RestorePlan

	s.runJSON(&plan, "metadata", "restore", source)
	version := strconv.FormatUint(plan.GetSource().GetVersion(), 10)

	// The restore is refused while a failed node is being retried.
	var progress antlerv1.Progress

	s.eventually(func() error {
		return s.cli().RunJSON(s.ctx, &progress, "metadata", "restore", source, "--lose-after", version, "--reason", "no changelog is left")
	})

	if !progress.GetDone() || progress.GetNode() == "" {
		s.Errorf("the restore ended without an active node: %v", &progress)
	}
}

// awaitMetaloggers waits until the cluster status shows every metalogger at the current metadata version.
func (s *scenario) awaitMetaloggers() {
	s.Helper()

	status, err := s.cluster.Status(s.ctx)
	s.must(err)

	for want := status.GetServing().GetMetaVersion(); ; time.Sleep(time.Second) {
		status, err = s.cluster.Status(s.ctx)
		s.must(errors.Join(err, s.ctx.Err()))

		if !slices.ContainsFunc(status.GetNodes(), func(n *antlerv1.NodeStatus) bool { return n.GetMetalogger().GetMetaVersion() < want }) {
			return
		}
	}
}

// repair runs the command in mfsmaster's directory on the replica node that mounts it next, retrying until it
// succeeds, and waits for an active node.
func (s *scenario) repair(command string) {
	s.Helper()

	nodes := s.cluster.Machines[:2]

	for _, m := range nodes {
		// The replica is mounted only briefly, and antlerd is busy during that time, hence the real-time priority.
		s.run(m, "(chrt -f 1 sh -c 'until cd "+metadata.DataPath+" && "+command+"; do cd /; findmnt --poll=mount --first-only "+constants.MetadataPath+"; done' "+
			"> /dev/null 2>&1 & echo $! > /run/helper.pid); echo begun")
	}

	s.awaitActive()

	for _, m := range nodes {
		s.run(m, "kill $(cat /run/helper.pid) 2> /dev/null; echo ended")
	}
}
