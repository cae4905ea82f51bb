package metadata_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// An interrupted container creation would start from scratch and take just as long.
func TestContainerCreationIsNotInterrupted(t *testing.T) {
	for name, stage := range map[string]func(t *testing.T, m *fakeNode){
		"did not start": func(t *testing.T, m *fakeNode) { m.awaitStartRequest(t, 1) },
		"did not exit": func(t *testing.T, m *fakeNode) {
			m.runContainer(t, 1)
			m.set(func() { m.alive = true })
			require.NoError(t, m.setRunning(false))
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(1, s.Restarts) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := formattedNode()

			start(t, m)
			m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
			stage(t, m)

			m.setBusy(t, true)

			killed := len(m.only("kill"))

			m.set(func() { m.ahead += 2 * time.Minute })
			m.awaitPass(t)
			require.Len(t, m.only("kill"), killed)

			m.setBusy(t, false)
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Contains(s.Error, name) })

			// The wait has a timeout, because another node may do better.
			m.setBusy(t, true)
			m.set(func() { m.ahead += time.Hour })
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
				a.Equal(resources.MasterPhaseFailed, s.Phase)
				a.Contains(s.Error, "containerd did not create")
			})
		})
	}
}

func TestContainerCreationTimeoutFailsNode(t *testing.T) {
	m := formattedNode()

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.awaitStartRequest(t, 1)
	m.setBusy(t, true)
	m.set(func() { m.ahead += time.Hour })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "containerd did not create")
		a.Zero(s.Restarts)
	})
}

// The time spent creating the container does not count toward the startup timeout.
func TestStartupTimeoutExcludesContainerCreation(t *testing.T) {
	m := formattedNode()
	m.unresponsive = true

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.awaitStartRequest(t, 1)
	m.setBusy(t, true)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.runContainer(t, 1)
	m.awaitPass(t)
	m.awaitPass(t)
	require.Empty(t, m.only("kill", "metadata.master-loading"))

	m.set(func() { m.unresponsive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
}

func TestLoadingMasterIsNotKilled(t *testing.T) {
	m := startingNode(t, true)

	m.set(func() { m.ahead += 2 * time.Minute })
	m.awaitSamples(t, 1)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.awaitSamples(t, 2)
	m.awaitPass(t)
	require.True(t, m.called("metadata.master-loading"))
	require.Empty(t, m.only("kill"))

	m.set(func() { m.unresponsive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Zero(s.Restarts)
	})
}

func TestStartupWithoutProgressIsRestarted(t *testing.T) {
	m := startingNode(t, false)

	m.set(func() { m.ahead += 2 * time.Minute })
	m.awaitSamples(t, 1)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(1, s.Restarts)
		a.Contains(s.Error, "did not respond within 30s")
	})
}

// A restart would take just as long, and another node may do better.
func TestLoadTimeoutFailsNode(t *testing.T) {
	m := startingNode(t, true)

	m.set(func() { m.ahead += time.Hour })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "still busy 15m")
	})
}

// startingNode returns a node whose master is running but has not responded yet.
func startingNode(t *testing.T, slow bool) *fakeNode {
	t.Helper()

	m := formattedNode()
	m.unresponsive, m.slow = true, slow

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.runContainer(t, 1)
	m.awaitPass(t)

	return m
}
