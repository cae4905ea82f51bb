package metadata_test

import (
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/metadata"
)

func TestLeaseLossKillsAndUnmounts(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopKill})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.True(t, m.called("kill"))
	rtestutils.AssertResource(m.ctx, t, m.state, resources.DeviceUseID, func(r *resources.DeviceUse, a *assert.Assertions) {
		a.False(r.TypedSpec().Mounted)
		a.False(r.TypedSpec().Alive)
	})
}

// Clients are waiting for the next holder, and the kernel knows of the exit before containerd does.
func TestStepDownDoesNotWaitForContainerdExitReport(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive, m.exitUnreported = true, true })
	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopKill})
	require.Eventually(t, func() bool { return m.called("kill") }, 5*time.Second, time.Millisecond)
	m.awaitPass(t)
	require.False(t, m.called("unmount"), "the process may still write")

	m.set(func() { m.alive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.Len(t, m.only("kill"), 1)
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
}

func TestSwitchoverSavesAndDrainsBeforeKill(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.Equal(t, []string{"save", "drop all", "kill", "unmount"}, m.only("save", "drop all", "kill", "unmount"))
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
}

// The switchover target has failed. A master that keeps serving must be reachable, whichever steps were already taken.
func TestCanceledSwitchoverReadmitsClients(t *testing.T) {
	m := formattedNode()
	m.reachable = true
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	require.Eventually(t, func() bool { return m.called("drop all") }, 5*time.Second, time.Millisecond)

	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return m.only("allow", "drop all")[len(m.only("allow", "drop all"))-1] == "allow" }, 5*time.Second, time.Millisecond)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.False(t, m.called("kill"))
}

func TestFastShutdownCutsSaveAndSettleShort(t *testing.T) {
	m := formattedNode()
	m.fastShutdown = make(chan struct{})
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	require.Eventually(t, func() bool { return m.called("save") }, 5*time.Second, time.Millisecond)

	close(m.fastShutdown) // during the save
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
	})
	require.Equal(t, []string{"save", "drop all", "kill", "unmount"}, m.only("save", "drop all", "kill", "unmount"))
}

// If mfsmaster writes its changelog in the background, only a graceful stop writes all of it.
func TestSwitchoverStopsGracefullyInLossyMode(t *testing.T) {
	m := formattedNode()
	m.lossy = true
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
	require.False(t, m.called("unmount"), "mfsmaster is still saving its metadata")

	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.False(t, m.called("kill"))
}
