//go:build vm

package failover

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"antler/api/events"
	"antler/qemu-tests/lab"
)

// mfsmaster answers nothing while it waits for antlerd to commit, so antlerd's exit must not wait for an answer.
func TestAntlerdExitsDuringVolumeCalls(t *testing.T) {
	onlyNative(t)
	t.Parallel()

	s := beginAlone(t, lab.Options{Nodes: 1}, "antlerd restarts without a reset of the node, although its volume calls wait for mfsmaster")
	volumes := s.cluster.StartVolumeWorkload(s.ctx, "exit")

	for _, signal := range []string{"TERM", "KILL"} {
		s.must(volumes.AwaitMore(s.ctx, 3))
		s.restartAntlerd(func() { s.signalBlockedAntlerd(signal) })

		s.must(volumes.AwaitMore(s.ctx, 3))
		s.restartAntlerd(func() { s.inject(s.active, "kill -"+signal+" $(pidof antlerd)") })
	}

	s.must(volumes.AwaitMore(s.ctx, 3))

	acknowledged, _ := volumes.Stop()

	missing, err := s.cluster.MissingVolumes(s.ctx, s.active, acknowledged)
	s.must(err)

	if len(missing) > 0 {
		s.Errorf("acknowledged volumes are missing: %v", missing)
	}

	s.checkNoLoss()
}

// restartAntlerd calls end, and checks that the next antlerd starts in the same boot of the active node.
func (s *scenario) restartAntlerd(end func()) {
	s.Helper()

	const bootID = "cat /proc/sys/kernel/random/boot_id"

	boot, starts := s.run(s.active, bootID), len(s.events(string(events.NodeStarted)))

	end()
	s.eventually(func() error {
		if len(s.events(string(events.NodeStarted))) == starts {
			return errors.New("antlerd has not started again")
		}

		return nil
	})

	if s.run(s.active, bootID) != boot {
		s.must(errors.New("the node was reset instead of restarting antlerd: its console lists the threads that remained"))
	}

	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), minOps))
	s.awaitHealthy()
}

// signalBlockedAntlerd signals antlerd while one of its threads waits for a FUSE reply. mfsmaster is stopped until
// antlerd's main thread has exited, and then finds a change to commit before it can answer.
func (s *scenario) signalBlockedAntlerd(signal string) {
	const blocked = "until grep -qs request_wait_answer /proc/%s/task/*/wchan; do sleep 0.01; done"

	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()

	// The directory's attributes are cached, so touch's first request is the change.
	s.inject(s.active, fmt.Sprintf("p=$(pidof antlerd); m=$(%s); touch -c %[2]s; kill -STOP $m; touch -c %[2]s & "+blocked,
		lab.MasterPIDs, s.volume, "$!"))

	// The workload's call may be waiting for a child process instead. This one fails with antlerd's exit.
	go func() { _, _ = s.cluster.MissingVolumes(ctx, s.active, nil) }()

	s.inject(s.active, fmt.Sprintf(blocked+"; kill -%s $p; while grep -qs '^State:.[^Z]' /proc/$p/status && "+
		"! grep -qs '^SigPnd:.*100$' /proc/$p/status; do sleep 0.01; done; kill -CONT $m; grep -s . /proc/$p/task/*/wchan; true", "$p", signal))
}
