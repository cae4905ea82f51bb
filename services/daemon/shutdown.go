package daemon

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/shutdown"
	"antler/services/metadata"
)

// leave is an orderly end of this run of antlerd. If the machine goes down as
// well this node hands over what it serves; if not, what serves goes on without
// antlerd, and the quorum is asked to wait for its next run.
func (d *antlerd) leave(ctx context.Context) {
	d.events.Emit(events.NodeStopping, 0, "antlerd was told to stop")

	if shutdown.InProgress(constants.RunDir) {
		if d.platform.impatient {
			close(d.hurry)
		}

		d.handOver(ctx)

		return
	}

	if !d.authority.LeaseValid() {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, d.timing.ApplyTimeout)
	defer cancel()

	err := d.authority.Hold(ctx, d.timing.RestartHold)
	if err == nil {
		// Nobody lengthens it until then.
		err = d.lasting.Refresh()
	}

	if err != nil {
		d.logger.Warn("ask the quorum to wait for antlerd's restart", zap.Error(err))
	}
}

// handOver gives up what this node serves, in order, and tells the quorum. With
// or without somebody to take over: the machine goes down in any case, and a
// file system that is still mounted on a frozen replica would keep it from that.
func (d *antlerd) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, d.platform.patience.handOver)
	defer cancel()

	d.authority.Leave()

	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()

	// The quorum may be gone as well: once nothing is served here it gets only
	// as long as it needs to answer.
	told := time.Time{}

	for {
		serves, err := d.serves(ctx)
		if err != nil {
			d.logger.Warn("this machine goes down without handing over", zap.Error(err))

			return
		}

		if !serves && told.IsZero() {
			told = time.Now().Add(d.timing.ApplyTimeout)
		}

		status, _ := d.authority.Status()
		if !serves && (!status.IsHolder || time.Now().After(told)) {
			return
		}

		select {
		case <-ctx.Done():
			d.logger.Warn("this machine goes down without having handed over in time")

			return
		case <-ticker.C:
		}
	}
}

// serves reports whether anything of the serving role is on this node.
func (d *antlerd) serves(ctx context.Context) (bool, error) {
	master, err := resources.Spec[*resources.MasterStatus](ctx, d.state, resources.MasterStatusID)
	if err != nil || master != nil && master.Mounted {
		return true, err
	}

	replica, err := resources.Spec[*resources.ReplicaStatus](ctx, d.state, resources.ReplicaStatusID)
	if err != nil {
		return true, err
	}

	return replica != nil && replica.Role == resources.RolePrimary, nil
}

// endTime is for how long antlerd's own end is waited for, 0 for as long as it takes.
func (d *antlerd) endTime() time.Duration {
	if !shutdown.InProgress(constants.RunDir) {
		return 0
	}

	return d.platform.patience.end
}

// within returns what wait does, or an error once limit has passed since ctx ended: one part
// that hangs must not keep the others' end from coming. A limit of 0 is none.
func within(ctx context.Context, limit func() time.Duration, wait func() error) error {
	ended := make(chan error, 1)

	go func() { ended <- wait() }()

	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}

	var late <-chan time.Time
	if d := limit(); d > 0 {
		late = time.After(d)
	}

	select {
	case err := <-ended:
		return err
	case <-late:
		return errors.New("a part of antlerd has not ended in time")
	}
}

// standDown is the last that this run of antlerd does. On a machine that goes
// down nothing outlives it. Where nothing is served the watchdog has nothing to
// guard against, and must not turn a slow shutdown into a reset; elsewhere it
// stays armed, and resets a node to which antlerd doesn't come back. So it does where
// the quorum was given the word for that, until no mount is left.
func (d *antlerd) standDown(ctx context.Context) {
	_, guarded := d.authority.GuardedUntil()
	if !guarded {
		d.disarm(ctx)
	}

	if shutdown.InProgress(constants.RunDir) {
		ctx, cancel := context.WithTimeout(ctx, d.platform.patience.containers)
		defer cancel()

		if d.stopAll(ctx) {
			d.letGo(ctx)
		}
	}
}

// letGo of the replica, where handing over took too long, and of the watchdog. With no container
// left nobody writes, and it must not end what the system does next: Talos upgrades itself then.
func (d *antlerd) letGo(ctx context.Context) {
	serves, err := d.serves(ctx)
	if err == nil && serves {
		err = metadata.HostDisk{}.Unmount(ctx)
	}

	if err == nil && d.watchdog != nil {
		err = d.watchdog.Disarm()
	}

	if err != nil {
		d.logger.Warn("the replica stays mounted, and the watchdog armed", zap.Error(err))
	}
}

func (d *antlerd) disarm(ctx context.Context) {
	serves, err := d.serves(ctx)
	if err == nil && !serves {
		err = d.watchdog.Disarm()
	}

	if err != nil {
		d.logger.Warn("the watchdog stays armed", zap.Error(err))
	}
}

// stopAll ends every container. Above all the mounts: without a master in reach
// nobody could unmount them, and the machine would wait for that.
func (d *antlerd) stopAll(ctx context.Context) (stopped bool) {
	begun := time.Now()
	names, err := d.tasks.Names(ctx)

	running := atomic.Bool{}
	running.Store(err != nil)

	if err != nil {
		d.logger.Warn("the machine goes down with containers running", zap.Error(err))
	}

	var group sync.WaitGroup

	for _, name := range names {
		group.Go(func() {
			err := errors.Join(
				// Before all: it waits for a line on a pipe and heeds no SIGTERM, and where
				// nothing else of that name runs it is what would be told to stop.
				d.tasks.RemoveSpare(ctx, name),
				d.tasks.Stop(ctx, name, syscall.SIGTERM, d.platform.patience.container),
				d.tasks.Delete(ctx, name),
			)
			if err != nil {
				running.Store(true)
				d.logger.Warn("the machine goes down with a container running", zap.String("container", name), zap.Error(err))

				return
			}

			d.logger.Info("ended a container", zap.String("container", name), zap.Duration("took", time.Since(begun)))
		})
	}

	group.Wait()

	return !running.Load()
}
