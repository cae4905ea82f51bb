package metadata

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
)

// freeStep is the granularity of the reported free space.
const freeStep = 1 << 20

// pruneResult is the result of Disk.Prune.
type pruneResult struct {
	removed string
	err     error
}

// checkDisk verifies that the replica's file system is healthy and has space for mfsmaster's next writes, which
// mfsmaster does not check itself. If not, it returns a nonzero wait.
func (m *master) checkDisk(ctx context.Context) (wait time.Duration, err error) {
	// Check this first: space that a prune frees from now on is not included in free.
	pruning := m.pruning()

	free, err := m.Disk.Healthy()
	if err != nil {
		_, err = m.abandon(ctx, err)

		return m.Timing.ProbeInterval, err
	}

	// A dump can happen between two checks, and the changelog needs space in addition to it.
	if !m.suspended {
		m.nextDump = m.Disk.NextDump()
	}

	afterDump := free - min(free, m.nextDump)
	m.status.ReplicaFree = afterDump / freeStep * freeStep

	if m.status.Phase != resources.MasterPhaseFull {
		pruning = m.pruneIfLow(afterDump) || pruning
	}

	// While a prune is running, the master may continue as long as the changelog itself has space.
	if afterDump < constants.MinReplicaFree && (!pruning || free < constants.MinReplicaFree) {
		return m.waitForSpace(ctx)
	}

	if m.status.Phase == resources.MasterPhaseFull {
		m.status.Phase, m.status.Error = resources.MasterPhaseStopped, ""
	}

	return 0, nil
}

// pruneIfLow starts a prune when free space is low, before an operator has to act, and again whenever free space has
// fallen since then. It reports whether it did.
func (m *master) pruneIfLow(free uint64) bool {
	if free >= constants.LowReplicaFree {
		m.lowSpace = false

		return false
	}

	if m.suspended || m.lowSpace && m.status.ReplicaFree >= m.freeAtLastPrune {
		return false
	}

	m.lowSpace, m.freeAtLastPrune = true, m.status.ReplicaFree
	m.startPrune(true)

	return true
}

// waitForSpace keeps the master stopped until space is available, because it would acknowledge changes that it cannot
// write.
func (m *master) waitForSpace(ctx context.Context) (time.Duration, error) {
	if m.status.Phase != resources.MasterPhaseFull {
		err := errors.Join(m.kill(ctx), m.requestStop(ctx))
		if err != nil {
			return 0, err
		}

		m.status.Phase, m.status.Answering = resources.MasterPhaseFull, false
		m.emit(events.MetadataFull, "stopped mfsmaster: the replica's file system is full")
	}

	m.status.Error = fmt.Sprintf("the replica's file system is full (%d MiB free after the next metadata dump): remove %s/saved-* and any other files that do not belong there; service resumes automatically at %d MiB",
		m.status.ReplicaFree>>20, constants.MetadataPath, constants.MinReplicaFree>>20)

	idle, err := m.idle()
	if err == nil && idle && !m.suspended {
		m.startPrune(false)
	}

	return m.Timing.ProbeInterval, err
}

// startPrune removes files that mfsmaster no longer needs, unless a prune is already running. It runs in the
// background because it reads and syncs files on the replica, and supervision must not block on a disk that may hang.
func (m *master) startPrune(running bool) {
	if m.pruning() {
		return
	}

	result := make(chan pruneResult, 1)
	m.pruneDone = result

	go func() {
		removed, err := m.Disk.Prune(running)
		result <- pruneResult{removed, err}
	}()
}

// pruning reports whether a prune is running. If one has just finished, it emits the result.
func (m *master) pruning() bool {
	if m.pruneDone == nil {
		return false
	}

	select {
	case result := <-m.pruneDone:
		m.pruneDone = nil

		if result.removed != "" {
			m.emit(events.MetadataRoomMade, "the replica's file system is nearly full: removed %s", result.removed)
		}

		if result.err != nil {
			m.logger.Warn("failed to free space on the replica", zap.Error(result.err))
		}
	default:
	}

	return m.pruneDone != nil
}
