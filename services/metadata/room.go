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
type room struct {
	removed string
	err     error
}

// checkDisk verifies that the replica's file system is healthy and has space for mfsmaster's next writes, which
// mfsmaster does not check itself. If not, it returns a nonzero wait.
func (m *master) examine(ctx context.Context) (wait time.Duration, err error) {
	// Check this first: space that a prune frees from now on is not included in free.
	makes := m.makesRoom()

	free, err := m.Disk.Healthy()
	if err != nil {
		_, err = m.abandon(ctx, err)

		return m.Timing.ProbeInterval, err
	}

	// A dump can happen between two checks, and the changelog needs space in addition to it.
	if !m.frozen {
		m.nextDump = m.Disk.NextDump()
	}

	beside := free - min(free, m.nextDump)
	m.status.ReplicaFree = beside / freeStep * freeStep

	if m.status.Phase != resources.MasterPhaseFull {
		makes = m.tidy(beside) || makes
	}

	// While a prune is running, the master may continue as long as the changelog itself has space.
	if beside < constants.MinReplicaFree && (!makes || free < constants.MinReplicaFree) {
		return m.waitForRoom(ctx)
	}

	if m.status.Phase == resources.MasterPhaseFull {
		m.status.Phase, m.status.Error = resources.MasterPhaseStopped, ""
	}

	return 0, nil
}

// pruneIfLow starts a prune when free space is low, before an operator has to act, and again whenever free space has
// fallen since then. It reports whether it did.
func (m *master) tidy(free uint64) bool {
	if free >= constants.LowReplicaFree {
		m.low = false

		return false
	}

	if m.frozen || m.low && m.status.ReplicaFree >= m.tidied {
		return false
	}

	m.low, m.tidied = true, m.status.ReplicaFree
	m.makeRoom(true)

	return true
}

// waitForSpace keeps the master stopped until space is available, because it would acknowledge changes that it cannot
// write.
func (m *master) waitForRoom(ctx context.Context) (time.Duration, error) {
	if m.status.Phase != resources.MasterPhaseFull {
		err := errors.Join(m.kill(ctx), m.unwant(ctx))
		if err != nil {
			return 0, err
		}

		m.status.Phase, m.status.Answering = resources.MasterPhaseFull, false
		m.emit(events.MetadataFull, "stopped mfsmaster: the replica's file system is full")
	}

	m.status.Error = fmt.Sprintf("the replica's file system is full (%d MiB free after the next metadata dump): remove %s/saved-* and any other files that do not belong there; service resumes automatically at %d MiB",
		m.status.ReplicaFree>>20, constants.MetadataPath, constants.MinReplicaFree>>20)

	over, err := m.over()
	if err == nil && over && !m.frozen {
		m.makeRoom(false)
	}

	return m.Timing.ProbeInterval, err
}

// startPrune removes files that mfsmaster no longer needs, unless a prune is already running. It runs in the
// background because it reads and syncs files on the replica, and supervision must not block on a disk that may hang.
func (m *master) makeRoom(running bool) {
	if m.makesRoom() {
		return
	}

	made := make(chan room, 1)
	m.room = made

	go func() {
		removed, err := m.Disk.MakeRoom(running)
		made <- room{removed, err}
	}()
}

// pruning reports whether a prune is running. If one has just finished, it emits the result.
func (m *master) makesRoom() bool {
	if m.room == nil {
		return false
	}

	select {
	case made := <-m.room:
		m.room = nil

		if made.removed != "" {
			m.emit(events.MetadataRoomMade, "the replica's file system is nearly full: removed %s", made.removed)
		}

		if made.err != nil {
			m.logger.Warn("failed to free space on the replica", zap.Error(made.err))
		}
	default:
	}

	return m.room != nil
}
