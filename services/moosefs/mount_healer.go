package moosefs

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
)

// A mount that does not respond is checked at most every hangCheckInterval. The limits count consecutive checks instead
// of time, so a pause of the whole machine does not count. They outlast the 10 s that mfsmount may sleep between two
// attempts to reach the master (fs_sendandreceive in mastercomm.c).
const (
	hangCheckInterval = 4 * time.Second
	checksUntilReport = 4
	checksUntilKill   = 5
)

// MountHealer kills an mfsmount that hangs, so that its supervisor restarts it, and records all restarts.
//
// A restart breaks every open file, so a mount that does not respond is not enough: it may wait for the master, for a
// CPU, or with all its worker threads for a chunkserver. A working mfsmount keeps its connection to the master alive
// from a separate thread (fs_nop_thread in mastercomm.c). The healer acts only if the master responds to this node, has
// no connection from the mount, and the process is not trying to run. It also restarts a mount that was unmounted.
type MountHealer struct {
	// Connected returns the session IDs of this node's connected mounts, by path.
	Connected func(ctx context.Context) (map[string]uint32, error)
	// Busy reports whether the process runs, or waits for a CPU, a disk or memory.
	Busy   func(pid int) bool
	Kill   func(ctx context.Context, container string, signal syscall.Signal) error
	Events events.Emitter
	Now    func() time.Time

	mounts map[string]mountHistory
}

// mountHistory is what the healer remembers of one container.
type mountHistory struct {
	pid, restarts int
	restarted     time.Time
	hang          hang
}

// hang is the evidence against a process since it last responded.
type hang struct {
	checked time.Time
	// silent counts the consecutive checks in which the master responded, and unexplained those in which the mount had
	// no reason not to.
	silent, unexplained int
	cause               string
}

// ConnectedMounts returns MountHealer.Connected for the node's cluster.
func ConnectedMounts(cfg *config.Config) func(context.Context) (map[string]uint32, error) {
	return func(ctx context.Context) (map[string]uint32, error) {
		address, err := config.MasterAddress(cfg.Cluster)
		if err != nil {
			return nil, err
		}

		ctx, cancel := context.WithTimeout(ctx, mountProbeTimeout)
		defer cancel()

		sessions, err := Client{Address: address}.Sessions(ctx)

		return newestSessions(sessions, cfg.Self().Address), err
	}
}

// heal evaluates one round of probes, and adds its findings to the statuses.
func (h *MountHealer) heal(ctx context.Context, mounts map[string]mount, statuses map[string]resources.MountStatusSpec) {
	connected := sync.OnceValues(func() (map[string]uint32, error) { return h.Connected(ctx) })
	now, histories := h.Now(), map[string]mountHistory{}

	for name, status := range statuses {
		container, history := mounts[name].container, h.mounts[name]

		if container.Restarts > history.restarts {
			history.restarted = now

			h.Events.Emit(events.MountRestarted, 0, fmt.Sprintf("restarted %s at %s, which had exited with code %d", name, status.Path, container.ExitCode))
		}

		switch {
		case status.Alive || !container.Running || container.PID != history.pid:
			history.hang = hang{checked: now}
		case now.Sub(history.hang.checked) >= hangCheckInterval:
			history.hang = h.check(history.hang, status, connected)
			history.hang.checked = now
		}

		if history.hang.unexplained >= checksUntilKill {
			history.hang.unexplained = 0

			if err := h.Kill(ctx, name, syscall.SIGKILL); err != nil {
				history.hang.cause += ", and cannot be killed: " + err.Error()
			} else {
				h.Events.Emit(events.MountKilled, 0, fmt.Sprintf("killed %s at %s, which %s", name, status.Path, history.hang.cause))
			}
		}

		if history.hang.silent >= checksUntilReport {
			status.Hung, status.Error = true, "the mount does not respond although the master does: mfsmount "+history.hang.cause
		}

		history.pid, history.restarts, status.Restarted = container.PID, container.Restarts, history.restarted
		histories[name], statuses[name] = history, status
	}

	h.mounts = histories
}

// check adds one observation of a mount that does not respond.
func (h *MountHealer) check(before hang, status resources.MountStatusSpec, connected func() (map[string]uint32, error)) hang {
	sessions, err := connected()
	if err != nil {
		return hang{}
	}

	next := hang{silent: before.silent + 1}

	switch {
	case h.Busy(status.PID):
		next.cause = "is busy, or short of CPU or memory"
	case !status.Mounted:
		next.cause, next.unexplained = "has been unmounted", before.unexplained+1
	case sessions[status.Path] != 0:
		next.cause = "is connected, and may be waiting for a chunkserver"
	default:
		next.cause, next.unexplained = "hangs", before.unexplained+1
	}

	return next
}
