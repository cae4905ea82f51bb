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

// crashStates are what a crash, or a hand, can leave in mfsmaster's directory. Each is made
// there by a command, while nobody runs that would mend it. Then the cluster serves again by
// itself, or status says why not; then a command helps, there or of antlerctl. Those come first: a node that has failed is
// left alone for a while, which the next test may not count on.
var crashStates = []struct{ name, made, told, helps string }{
	{
		name: "no room", made: "fallocate -l $(($(stat -f -c '%a * %S' .) - (1 << 20))) ../filler; ! cat /dev/zero >> ../filler",
		told: diskFull, helps: "rm ../filler",
	},
	{
		name: "a changelog is missing in the middle",
		made: "cat $(ls -rv changelog.*.mfs) > ../whole; rm changelog.*.mfs; head -n -20 ../whole > changelog.2.mfs; tail -n 10 ../whole > changelog.0.mfs; chown --reference=. ../whole",
		told: changesMissing, helps: "mv ../whole changelog.0.mfs",
	},
	{
		name: "another file system's metadata", made: "cp metadata.mfs.back.1 metadata.mfs.old && printf xx | dd of=metadata.mfs.old bs=1 seek=16 conv=notrunc",
		told: twoFileSystems, helps: "rm metadata.mfs.old",
	},
	{
		name: "no changelog", made: "rm changelog.*.mfs",
		told: olderMetadata, helps: fromMetalogger,
	},
	{name: "no metadata", made: "rm metadata*", told: noMetadata, helps: fromMetalogger},
	{
		// The metalogger is as far as the replica, which can't be started all the same.
		name: "another file system's metadata, which is left there", made: "cp metadata.mfs.back.1 metadata.mfs.old && printf xx | dd of=metadata.mfs.old bs=1 seek=16 conv=notrunc",
		told: twoFileSystems, helps: fromMetalogger,
	},
	{name: "a lock that names a process that lives", made: "echo 1 > .mfsmaster.lock"},
	{name: "a change that is torn", made: "printf '%d: 17954' $(($(tail -n 1 changelog.0.mfs | cut -d : -f 1) + 1)) >> changelog.0.mfs"},
	{name: "metadata.mfs half written", made: "head -c 2000 metadata.mfs.back > metadata.mfs"},
	{name: "a save that was interrupted", made: "head -c 2000 metadata.mfs.back > metadata.mfs.back.tmp"},
	{name: "a save that was interrupted between its renames", made: "mv metadata.mfs.back metadata.mfs.back.tmp"},
	{name: "the last save is torn", made: "head -c 2000 metadata.mfs.back.1 > metadata.mfs.back"},
	{name: "older metadata under the name of what is saved in distress", made: "cp metadata.mfs.back.1 metadata.mfs.emergency"},
	{name: "metadata that seems newer wherever else mfsmaster looks", made: plant},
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

// fromMetalogger: nothing that is left there would help.
const fromMetalogger = ""

// plant puts old metadata, with a version that was never reached, in each place where mfsmaster
// looks for what it saved in distress (meta_emergency_locations in its metadata.c), as far as
// the machine can be written to there.
const plant = "cp metadata.mfs.back.1 /run/planted; printf x | dd of=/run/planted bs=1 seek=9 conv=notrunc; " +
	"for d in '' /tmp /var /usr /usr/share /usr/local /usr/local/var /usr/local/share; do cp /run/planted $d/metadata.mfs.emergency; done; test -e /tmp/metadata.mfs.emergency"

func TestPlannedCrashStates(t *testing.T) {
	s := begin(t, "from whatever a crash leaves of the metadata the cluster serves all that it had, or says why not")

	s.saved()
	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), someOps))

	// A changelog that is changed by hand loses its notes, and a write under way would wait for two minutes: docs/limits.md.
	s.stop()

	made := fmt.Sprintf("%s/states-%d", suite.volume, time.Now().UnixNano())
	s.run(s.on, "mkdir "+made+" && echo made")

	restores := 0

	for i, state := range crashStates {
		s.serving = s.served()
		s.cluster.Logf("%s (%s serves)", state.name, s.serving.Name)

		s.run(s.on, fmt.Sprintf("mkdir %s/%d && echo made", made, i))
		s.cluster.MarkSuspended(s.serving)
		crashed := s.harm(s.serving, "kill -STOP $(pidof antlerd); kill -KILL $(pidof mfsmaster); while pidof mfsmaster > /dev/null; do sleep 0.02; done; "+
			"(cd "+metadata.DataPath+" && { "+state.made+"; } && chown --reference=. *); made=$?; kill -CONT $(pidof antlerd); (exit $made)")

		if state.told != "" {
			s.awaitRefusal(state.told)
			s.says("n3/metalogger", "metadata", "sources")
		}

		switch {
		case state.helps != "":
			s.helped(state.helps)
		case state.told != "":
			s.restored("n3/metalogger")

			restores++
			s.says(fmt.Sprintf("/saved-%d", restores), "metadata", "sources") // what was there before

			// The metaloggers begin anew, and the next state may need one.
			s.saved()
			s.logged()
		}

		s.answers(s.reader(), "ls "+made+" | wc -l", strconv.Itoa(i+1))
		s.cluster.Logf("served again after %.1f s", time.Since(crashed).Seconds())
	}

	s.result.Figures["states"] = len(crashStates)
	s.logged()
	s.healthy()
	s.nothingLost()
}

// saved has the master save its metadata, twice: it keeps the one before.
func (s *scenario) saved() {
	s.Helper()

	for range 2 {
		s.says("", "metadata", "backup", filepath.Join(s.TempDir(), "backup"))
	}
}

// restored goes the way that antlerctl shows.
func (s *scenario) restored(source string) {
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

// logged waits until each metalogger has all that was done until now, by the cluster's status.
func (s *scenario) logged() {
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

// helped has a command succeed in mfsmaster's directory on whichever node mounts it next, and
// waits until somebody serves.
func (s *scenario) helped(command string) {
	s.Helper()

	nodes := s.cluster.Machines[:2]

	for _, m := range nodes {
		// It is mounted for moments only, in which antlerd has the processor.
		s.run(m, "(chrt -f 1 sh -c 'until cd "+metadata.DataPath+" && "+command+"; do cd /; findmnt --poll=mount --first-only "+constants.MetadataPath+"; done' "+
			"> /dev/null 2>&1 & echo $! > /run/helper.pid); echo begun")
	}

	s.served()

	for _, m := range nodes {
		s.run(m, "kill $(cat /run/helper.pid) 2> /dev/null; echo ended")
	}
}
