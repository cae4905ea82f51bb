package metadata

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/wait"
)

// stepDown performs the next step toward a stopped master and an unmounted file system. It always terminates: a clean
// stop has a timeout, after which the master gets SIGKILL.
func (m *master) stepDown(ctx context.Context, spec *resources.MasterSpecSpec) (time.Duration, error) {
	m.status.Answering, m.status.Formatted = false, false

	running, err := m.isRunning()
	if err != nil {
		return 0, err
	}

	if running || m.wanted {
		m.awaitingStop = true

		return m.stop(ctx, spec.Stop)
	}

	if m.awaitingStop {
		m.awaitingStop = false
		m.emit(events.MetadataMasterStopped, "mfsmaster has exited")
	}

	if !m.status.Mounted {
		m.markStopped()

		return 0, m.standBy(ctx)
	}

	// The quorum may already choose the next holder during this phase.
	if m.status.Phase != resources.MasterPhaseFailed {
		err := m.enter(ctx, resources.MasterPhaseUnmounting)
		if err != nil {
			return 0, err
		}
	}

	unmount, cancel := context.WithTimeout(ctx, m.Timing.MountDeadline)
	defer cancel()

	err = m.Disk.Unmount(unmount)
	if err != nil {
		return 0, fmt.Errorf("step down: %w", err)
	}

	m.status.Mounted = false
	m.emit(events.MetadataUnmounted, "unmounted the replica's file system")
	m.markStopped()

	return 0, m.standBy(ctx)
}

func (m *master) markStopped() {
	// A failure persists until the next epoch.
	if m.status.Phase != resources.MasterPhaseFailed {
		m.status.Phase, m.status.Error = resources.MasterPhaseStopped, ""
	}
}

// stop stops the container and waits for it to exit.
//
// In a switchover, the master first saves its metadata while it still serves, so that the next master has little to
// replay. To leave no request half done, antlerd then blocks new requests, removes the floating address, and stops the
// master, in that order. A client whose connection is closed retries once immediately and then only every two seconds.
// A client that gets no reply instead retransmits its request to the next master.
func (m *master) stop(ctx context.Context, mode resources.StopMode) (time.Duration, error) {
	if mode == resources.StopClean && m.container.Running && m.status.Phase == resources.MasterPhaseServing {
		err := m.save(ctx)
		if err != nil {
			return 0, err
		}

		m.settle(ctx)
		m.drain(ctx)
	}

	if m.status.Phase != resources.MasterPhaseStopping && m.status.Phase != resources.MasterPhaseFailed {
		m.stoppingSince = m.Now()

		err := m.enter(ctx, resources.MasterPhaseStopping)
		if err != nil {
			return 0, err
		}
	}

	if mode == resources.StopClean && m.container.Running && m.Reachable() && m.Now().Sub(m.stoppingSince) < addressRemovalTimeout {
		return addressRemovalPoll, nil
	}

	if m.container.Running && m.container.PID != m.killedPID && (mode == resources.StopKill || m.syncsChangelog()) {
		err := m.kill(ctx)
		if err != nil {
			return 0, err
		}
	}

	if m.wanted {
		err := m.requestStop(ctx)
		if err != nil {
			return 0, err
		}
	}

	running, err := m.isRunning()
	if err != nil {
		return 0, err
	}

	switch {
	case !running:
		return time.Millisecond, nil
	case m.killedPID == m.container.PID:
		return killPoll, nil
	}

	// A change of the container status triggers the next pass sooner.
	return time.Second, nil
}

// isRunning reports whether mfsmaster is running. After SIGKILL it asks the kernel, which knows of the exit before the
// container status does, because clients are waiting for the next step.
func (m *master) isRunning() (bool, error) {
	if !m.container.Running || m.container.PID != m.killedPID {
		return m.container.Running, nil
	}

	alive, err := m.Killer.Alive(Container)
	if err != nil {
		return true, fmt.Errorf("check whether mfsmaster has exited: %w", err)
	}

	return alive, nil
}

// The floating address is removed shortly after this node reports that it is stopping.
const (
	addressRemovalTimeout = time.Second
	addressRemovalPoll    = 10 * time.Millisecond
)

// save makes the master dump its metadata before it stops, so that the next master has almost nothing to replay. The
// master keeps serving meanwhile. A failure or timeout is harmless, because the changelog has every change.
func (m *master) save(ctx context.Context) error {
	err := m.enter(ctx, resources.MasterPhaseSaving)
	if err != nil {
		return err
	}

	m.emit(events.MetadataSaving, "mfsmaster is saving its metadata")

	save, cancel := context.WithTimeout(ctx, m.Timing.StopDeadline)
	defer cancel()

	save, release := m.withShutdownGrace(save, m.FastShutdownSaveTimeout)
	defer release()

	err = m.Prober.Save(save)
	if err != nil {
		m.logger.Warn("failed to save the metadata before the switchover", zap.Error(err))

		return nil
	}

	m.emit(events.MetadataSaved, "mfsmaster saved its metadata")

	return nil
}

// settle lets clients that were delayed by the save make progress before they are blocked again. A fast shutdown cuts
// it short.
func (m *master) settle(ctx context.Context) {
	ctx, cancel := m.withShutdownGrace(ctx, 0)
	defer cancel()

	_ = wait.Sleep(ctx, m.Timing.SettleTime)
}

// withShutdownGrace returns a context that is canceled once a fast shutdown has lasted for grace. The shutdown can
// begin at any time, including during a switchover.
func (m *master) withShutdownGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)

	go func() {
		select {
		case <-ctx.Done():
		case <-m.FastShutdown:
			_ = wait.Sleep(ctx, grace)
			cancel()
		}
	}()

	return ctx, cancel
}

// drain blocks new requests and gives those in flight time to complete. If the switchover target fails meanwhile, this
// master keeps serving, and admit reopens the gate after the next probe.
func (m *master) drain(ctx context.Context) {
	m.gated, m.gateErrorLogged = true, false

	err := m.Gate.DropAll()
	if err != nil {
		m.logger.Warn("failed to close the client gate; requests may go unanswered", zap.Error(err))
	}

	_ = wait.Sleep(ctx, m.Timing.DrainTime)
}

// syncsChangelog reports whether every acknowledged change is in the changelog on both replicas. If so, SIGKILL is as
// safe as a graceful stop, which takes mfsmaster several seconds longer.
func (m *master) syncsChangelog() bool {
	return CommitsChanges(m.config.Cluster)
}

// requestStop writes a stopped ContainerSpec with a new generation. The container status reports that generation once
// the process has stopped.
func (m *master) requestStop(ctx context.Context) error {
	m.wanted = false
	m.generation++

	return m.writeSpec(ctx, true)
}

// standBy requests a spare container that is ready to start, and keeps a follower in it.
func (m *master) standBy(ctx context.Context) error {
	return errors.Join(m.writeSpec(ctx, true), m.follow(ctx))
}

// writeSpec writes the desired ContainerSpec.
func (m *master) writeSpec(ctx context.Context, stopped bool) error {
	spec := masterSpec(m.config, m.generation)
	spec.Stopped, spec.Env = stopped, append(spec.Env, m.Env...)

	err := safe.WriterModify(ctx, m.runtime, resources.NewContainerSpec(Container), func(res *resources.ContainerSpec) error {
		*res.TypedSpec() = spec

		return nil
	})
	if err != nil {
		return fmt.Errorf("write the mfsmaster container spec: %w", err)
	}

	return nil
}
