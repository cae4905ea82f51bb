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
)

// beginShutdown is the first step of a graceful exit. If the host is shutting down, the node hands over the active
// role. Otherwise mfsmaster keeps running, and the quorum is asked to hold the epoch until antlerd has restarted.
func (d *antlerd) beginShutdown(ctx context.Context) {
	d.events.Emit(events.NodeStopping, 0, "antlerd is stopping")

	if shutdown.InProgress(constants.RunDir) {
		if d.platform.shortGracePeriod {
			close(d.fastShutdown)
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
		// No process refreshes the address's lifetime until antlerd is back.
		err = d.addressLifetime.Refresh()
	}

	if err != nil {
		d.logger.Warn("ask the quorum to wait for antlerd's restart", zap.Error(err))
	}
}

// handOver releases the active role in order and notifies the quorum. It does so even if no node can take over: the
// host shuts down in any case, and a file system mounted on a suspended replica would block that.
func (d *antlerd) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, d.platform.timeouts.handOver)
	defer cancel()

	d.authority.BeginShutdown()

	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()

	// The quorum may be shutting down too. Once the node is inactive, wait for it only one ApplyTimeout.
	notifyDeadline := time.Time{}

	for {
		serves, err := d.isActive(ctx)
		if err != nil {
			d.logger.Warn("shutting down without a handover", zap.Error(err))

			return
		}

		if !serves && notifyDeadline.IsZero() {
			notifyDeadline = time.Now().Add(d.timing.ApplyTimeout)
		}

		status, _ := d.authority.Status()
		if !serves && (!status.IsHolder || time.Now().After(notifyDeadline)) {
			return
		}

		select {
		case <-ctx.Done():
			d.logger.Warn("handover timed out; shutting down")

			return
		case <-ticker.C:
		}
	}
}

// isActive reports whether the replica is still mounted or primary on this node.
func (d *antlerd) isActive(ctx context.Context) (bool, error) {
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

// servicesTimeout returns how long to wait for antlerd's own goroutines to exit; 0 means no timeout. One that is
// blocked on a mount may need the next antlerd, which must start before the hold and the watchdog expire.
func (d *antlerd) servicesTimeout() time.Duration {
	if !shutdown.InProgress(constants.RunDir) {
		return min(d.timing.RestartHold, d.timing.WatchdogTimeout) / 3
	}

	return d.platform.timeouts.services
}

// waitWithGrace returns the result of wait, or an error once limit has passed since ctx was done. One hung service
// must not block the rest of the shutdown. A limit of 0 means no timeout.
func waitWithGrace(ctx context.Context, limit func() time.Duration, wait func() error) error {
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
		return errors.New("timed out waiting for antlerd's services to stop")
	}
}

// finishShutdown is the last step of a graceful exit. If the host is shutting down, it stops all containers.
//
// On an inactive node the watchdog is disarmed, so that it cannot turn a slow shutdown into a reset. On an active node
// it stays armed, and resets the node if antlerd does not return. It also stays armed on a guarded node until no mount
// is left.
func (d *antlerd) finishShutdown(ctx context.Context) {
	_, guarded := d.authority.GuardedUntil()
	if !guarded {
		d.disarm(ctx)
	}

	if shutdown.InProgress(constants.RunDir) {
		ctx, cancel := context.WithTimeout(ctx, d.platform.timeouts.containers)
		defer cancel()

		if d.stopContainers(ctx) {
			d.unmountAndDisarm(ctx)
		}
	}
}

// unmountAndDisarm unmounts the replica if the handover timed out, and disarms the watchdog. No container is left to
// write, and a reset must not interrupt the host's next step, such as a Talos upgrade.
func (d *antlerd) unmountAndDisarm(ctx context.Context) {
	serves, err := d.isActive(ctx)
	if err == nil && serves {
		err = d.engine.disk.Unmount(ctx)
	}

	if err == nil && d.watchdog != nil {
		err = d.watchdog.Disarm()
	}

	if err != nil {
		d.logger.Warn("the replica stays mounted and the watchdog stays armed", zap.Error(err))
	}
}

func (d *antlerd) disarm(ctx context.Context) {
	serves, err := d.isActive(ctx)
	if err == nil && !serves {
		err = d.watchdog.Disarm()
	}

	if err != nil {
		d.logger.Warn("the watchdog stays armed", zap.Error(err))
	}
}

// stopContainers stops every container. The mounts matter most: without a reachable master they cannot be unmounted,
// and would block the host's shutdown.
func (d *antlerd) stopContainers(ctx context.Context) (stopped bool) {
	started := time.Now()
	names, err := d.tasks.Names(ctx)

	running := atomic.Bool{}
	running.Store(err != nil)

	if err != nil {
		d.logger.Warn("list containers; shutting down with containers running", zap.Error(err))
	}

	var group sync.WaitGroup

	for _, name := range names {
		group.Go(func() {
			err := errors.Join(
				// Remove the spare first. It blocks on a pipe and ignores SIGTERM, and Stop would signal it if no
				// other task of this name is running.
				d.tasks.RemoveSpare(ctx, name),
				d.tasks.Stop(ctx, name, syscall.SIGTERM, d.platform.timeouts.container),
				d.tasks.Delete(ctx, name),
			)
			if err != nil {
				running.Store(true)
				d.logger.Warn("stop container; shutting down with it running", zap.String("container", name), zap.Error(err))

				return
			}

			d.logger.Info("stopped container", zap.String("container", name), zap.Duration("took", time.Since(started)))
		})
	}

	group.Wait()

	return !running.Load()
}
