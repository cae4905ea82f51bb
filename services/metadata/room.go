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

const (
	// freeStep is what the free room is told in steps of.
	freeStep = 1 << 20
)

// room is what was removed from the replica's file system to make some.
type room struct {
	removed string
	err     error
}

// examine looks whether the replica's file system can hold what mfsmaster is about to
// write; it doesn't look itself. wait is set where it can't.
func (m *master) examine(ctx context.Context) (wait time.Duration, err error) {
	// What is removed from now on isn't in what is free.
	makes := m.makesRoom()

	free, err := m.Disk.Healthy()
	if err != nil {
		_, err = m.abandon(ctx, err)

		return m.Timing.ProbeInterval, err
	}

	// It comes between two looks, and the changelog must have room beside it.
	if !m.frozen {
		m.nextDump = m.Disk.NextDump()
	}

	beside := free - min(free, m.nextDump)
	m.status.ReplicaFree = beside / freeStep * freeStep

	if m.status.Phase != resources.MasterPhaseFull {
		makes = m.tidy(beside) || makes
	}

	// The changelog can go on meanwhile.
	if beside < constants.MinReplicaFree && (!makes || free < constants.MinReplicaFree) {
		return m.waitForRoom(ctx)
	}

	if m.status.Phase == resources.MasterPhaseFull {
		m.status.Phase, m.status.Error = resources.MasterPhaseStopped, ""
	}

	return 0, nil
}

// tidy begins to make room before anybody has to: once each time that less is free than before.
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

// waitForRoom without a master, which would acknowledge what it can't write down.
func (m *master) waitForRoom(ctx context.Context) (time.Duration, error) {
	if m.status.Phase != resources.MasterPhaseFull {
		err := errors.Join(m.kill(ctx), m.unwant(ctx))
		if err != nil {
			return 0, err
		}

		m.status.Phase, m.status.Answering = resources.MasterPhaseFull, false
		m.emit(events.MetadataFull, "the replica's file system is full: mfsmaster is stopped")
	}

	m.status.Error = fmt.Sprintf("the replica's file system is full (%d MiB are left beside the next dump of the metadata): remove %s/saved-* and what else doesn't belong there; service goes on by itself with %d MiB",
		m.status.ReplicaFree>>20, constants.MetadataPath, constants.MinReplicaFree>>20)

	over, err := m.over()
	if err == nil && over && !m.frozen {
		m.makeRoom(false)
	}

	return m.Timing.ProbeInterval, err
}

// makeRoom removes what mfsmaster left and doesn't need, unless that is under way. It reads and flushes what is on
// the replica, and who looks after mfsmaster must not wait for a disk: it may hang.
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

// makesRoom reports whether that is under way, and tells what came of it when it has ended.
func (m *master) makesRoom() bool {
	if m.room == nil {
		return false
	}

	select {
	case made := <-m.room:
		m.room = nil

		if made.removed != "" {
			m.emit(events.MetadataRoomMade, "%s were removed: the replica's file system is nearly full", made.removed)
		}

		if made.err != nil {
			m.logger.Warn("make room on the replica", zap.Error(made.err))
		}
	default:
	}

	return m.room != nil
}
