package metadata_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/constants"
	"antler/api/resources"
)

func TestMasterIsStoppedWhenItsFileSystemFails(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.healthErr = errors.New("read-only") })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "read-only")
	})
	require.True(t, m.called("kill"))
}

// The next dump can happen between two checks. Pruning earlier dumps frees the space for it.
func TestPruneFreesSpaceForNextDump(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used, m.dump, m.prunable, m.prunableWhileRunning = 1<<29, 1<<29, 1<<28, true })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.EqualValues(1<<28, s.ReplicaFree)
	})
	require.False(t, m.called("kill"))
}

// A week of changelogs may not fit, which must not require an operator.
func TestPruneRunsWhenSpaceIsLow(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used, m.prunable, m.prunableWhileRunning = 1<<30-constants.LowReplicaFree+1, 1<<29, true })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Greater(s.ReplicaFree, uint64(1<<29))
	})
	require.False(t, m.called("kill"))
}

// The disk may hang during the prune, and mfsmaster with it.
func TestSupervisionContinuesDuringPrune(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	block := make(chan struct{})
	m.set(func() {
		m.pruneBlock, m.used, m.prunable, m.prunableWhileRunning = block, 1<<30-constants.LowReplicaFree+1, 1<<29, true
	})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Less(s.ReplicaFree, uint64(constants.LowReplicaFree))
	})
	m.set(func() { m.unresponsive = true })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))

	// The data directory is not prepared concurrently with the prune.
	m.awaitPass(t)
	require.Len(t, m.only("prepare"), 1)

	m.set(func() { m.unresponsive = false })
	close(block)
	m.runContainer(t, 3)
}

// Expendable files are removed automatically.
func TestFullFileSystemIsPrunedAndMasterRestarted(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used, m.prunable = 1<<30, 1<<29 })
	m.stopContainer(t, 2)
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.True(t, m.called("kill"))
}

// The other replica is equally full, and an operator can free space only while the file system is mounted.
func TestFullFileSystemStopsMasterUntilSpaceIsFreed(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used = 1<<30 - constants.MinReplicaFree + 1 })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFull, s.Phase)
		a.True(s.Mounted)
		a.False(s.Answering)
		a.Contains(s.Error, "is full (7 MiB free after the next metadata dump)")
		a.Contains(s.Error, "remove /var/lib/antler/meta/replica/saved-*")
	})
	require.True(t, m.called("kill"))
	m.stopContainer(t, 2)
	m.awaitPass(t)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(resources.MasterPhaseFull, s.Phase) })

	m.set(func() { m.used = 0 })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Empty(s.Error)
		a.EqualValues(1<<30, s.ReplicaFree)
	})
}
