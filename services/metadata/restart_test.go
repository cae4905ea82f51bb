package metadata_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/metadata"
)

func TestUnresponsiveMasterIsRestarted(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.unresponsive = true })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))

	m.set(func() { m.unresponsive = false })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Equal(1, s.Restarts)
	})
}

func TestPausedMasterIsNotRestarted(t *testing.T) {
	m := formattedNode()
	spec := resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"}
	serve(t, m, spec)

	spec.Paused = true
	m.setSpec(t, spec)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.False(s.Answering) })
	m.set(func() { m.unresponsive = true })

	for range 5 {
		m.awaitPass(t)
	}

	m.set(func() { m.unresponsive = false })

	spec.Paused = false
	m.setSpec(t, spec)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.True(s.Answering)
	})
	require.False(t, m.called("kill"))
}

// A killed master may leave a torn line, to which the next one would append. The data directory must not be prepared
// while any process can still write to it.
func TestRestartPreparesDirectoryAfterExit(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive = true })
	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseRestarting, s.Phase)
	})
	m.stopContainer(t, 2)

	m.record("gone")
	m.set(func() { m.alive = false })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Equal(1, s.Restarts)
	})
	require.Equal(t, []string{"prepare", "gone", "prepare"}, m.only("prepare", "gone"))
	require.Equal(t, []string{"mount"}, m.only("mount", "unmount"))
}

func TestOnlyConsecutiveRestartsFailNode(t *testing.T) {
	for served, want := range map[time.Duration]resources.MasterPhase{time.Minute: resources.MasterPhaseFailed, time.Hour: resources.MasterPhaseRestarting} {
		t.Run(served.String(), func(t *testing.T) {
			m := formattedNode()
			serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

			for restart := uint64(1); restart <= metadata.MaxRestarts; restart++ {
				require.NoError(t, m.setRunning(false))
				m.stopContainer(t, 2*restart)
				m.runContainer(t, 2*restart+1)
				m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
					a.Equal(resources.MasterPhaseServing, s.Phase)
				})
			}

			m.set(func() { m.ahead += served })
			m.awaitPass(t)
			m.awaitPass(t)
			require.NoError(t, m.setRunning(false))
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(want, s.Phase) })
		})
	}
}

func TestRepairRunsOnlyAfterFailedStart(t *testing.T) {
	m := formattedNode()
	m.unresponsive = true

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.runContainer(t, 1)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStarting, s.Phase)
	})
	require.False(t, m.called("repair"))

	require.NoError(t, m.setRunning(false))
	m.stopContainer(t, 2)
	m.set(func() { m.unresponsive = false })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Equal(t, []string{"prepare", "prepare", "repair"}, m.only("prepare", "repair"))

	// The exit of a master that has served is not a failed start.
	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(2, s.Restarts) })
	m.stopContainer(t, 4)
	m.runContainer(t, 5)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Len(t, m.only("repair"), 1)
}

// An in-place restart also refuses metadata that is older than the version record.
func TestRestartRejectsOlderMetadata(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 50})

	m.set(func() { m.stored.Version = 49 })
	require.NoError(t, m.setRunning(false))
	m.stopContainer(t, 2)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "ends at version 49")
	})
}

// If a process that hangs in the kernel never exits, this node reports that it cannot serve.
func TestRestartTimesOutIfMasterNeverExits(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive, m.fastClock = true, true })
	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "the previous mfsmaster did not exit")
	})
	require.Equal(t, []string{"prepare"}, m.only("prepare"))
}

// With an unresponsive disk the master cannot even exit, which blocks the failover to the other replica.
func TestNodeSelfFencesIfMasterHangsInKernel(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.unresponsive, m.alive, m.exitUnreported = true, true, true })
	require.Eventually(t, func() bool { return m.called("kill") }, 10*time.Second, time.Millisecond)
	m.awaitPass(t)
	require.Empty(t, m.only("self-fence: mfsmaster (PID 100) still hangs in the kernel 5s after SIGKILL, in state S"))

	m.set(func() { m.ahead += 6 * time.Second })
	require.Eventually(t, func() bool {
		return m.called("self-fence: mfsmaster (PID 100) still hangs in the kernel 5s after SIGKILL, in state S")
	}, 10*time.Second, time.Millisecond)
}

func TestSlowMasterIsNotKilled(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.unresponsive, m.slow = true, true })
	m.awaitSamples(t, 6)
	require.False(t, m.called("kill"))

	m.set(func() { m.unresponsive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Answering) })
}

func TestMasterThatWaitsForTheQuorumIsNotKilled(t *testing.T) {
	m := formattedNode()
	serve(t, m, runSpec)

	m.set(func() { m.unresponsive, m.committing = true, true })
	m.awaitSamples(t, 6)
	require.False(t, m.called("kill"))

	m.set(func() { m.committing = false })
	require.Eventually(t, func() bool { return m.called("kill") }, 10*time.Second, time.Millisecond)
}

func TestExitIsNoticedBeforeTheContainerStatus(t *testing.T) {
	m := formattedNode()
	serve(t, m, runSpec)

	m.set(func() { m.unresponsive, m.crashed, m.exitUnreported = true, true, true })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal("mfsmaster exited", s.Error) })
}
