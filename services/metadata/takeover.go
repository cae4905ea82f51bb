package metadata

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/files"
)

// takeOver performs the next step toward a serving master.
func (m *master) takeOver(ctx context.Context, spec *resources.MasterSpecSpec) (time.Duration, error) {
	if m.status.Epoch != spec.Epoch {
		m.status.Epoch, m.status.Restarts, m.status.Error = spec.Epoch, 0, ""
		m.status.Formatted, m.consecutiveRestarts = false, 0

		if m.status.Phase == resources.MasterPhaseFailed {
			m.status.Phase = resources.MasterPhaseStopped
		}
	}

	if m.status.Phase == resources.MasterPhaseFailed {
		return 0, nil
	}

	if !m.status.Mounted {
		err := m.mount(ctx, spec)
		if err != nil {
			m.fail(err)

			return 0, nil
		}
	}

	if spec.Format {
		return 0, m.format(ctx, spec)
	}

	m.status.Formatted = false

	if wait, err := m.checkDisk(ctx); wait > 0 || err != nil {
		return wait, err
	}

	if !m.wanted {
		return m.start(ctx, spec)
	}

	return m.supervise(ctx, spec)
}

// mount checks and mounts the file system. If there is none and the quorum has consented, it formats the device first.
func (m *master) mount(ctx context.Context, spec *resources.MasterSpecSpec) error {
	exists, err := m.Disk.HasFileSystem(spec.Device)
	if err != nil {
		return err
	}

	if !exists && !spec.Format {
		return fmt.Errorf("%s has no file system, although the cluster has served from one: this replica's content is lost", spec.Device)
	}

	if !exists {
		err = m.enter(ctx, resources.MasterPhaseFormatting)
		if err != nil {
			return err
		}

		err = m.Disk.Format(ctx, spec.Device)
		if err != nil {
			return err
		}
	}

	err = m.enter(ctx, resources.MasterPhaseMounting)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, m.Timing.FsckDeadline+m.Timing.MountDeadline)
	defer cancel()

	err = m.Disk.Mount(ctx, spec.Device)
	if err != nil {
		return err
	}

	m.status.Mounted, m.mountedHere = true, true
	m.emit(events.MetadataMounted, "checked and mounted %s", spec.Device)

	return nil
}

// format writes the initial metadata and waits for the quorum to record that. Nothing is served before then.
func (m *master) format(ctx context.Context, spec *resources.MasterSpecSpec) error {
	if !m.status.Formatted {
		message, err := m.writeInitialMetadata(spec)

		switch {
		case err != nil && spec.MinMetaVersion > 0:
			// This node has no staged copy to restore, but another node may.
			m.fail(err)

			return nil
		case err != nil:
			return err
		}

		m.emit(events.MetadataFormatted, "%s", message)
	}

	m.status.Formatted = true

	return m.enter(ctx, resources.MasterPhaseFormatting)
}

// writeInitialMetadata writes the empty metadata of a new cluster, or installs the metadata that an operator is
// restoring. Only a restore has a nonzero MinMetaVersion.
func (m *master) writeInitialMetadata(spec *resources.MasterSpecSpec) (message string, err error) {
	if spec.MinMetaVersion == 0 {
		return "created the file system and empty metadata", m.Disk.Prepare(true)
	}

	message = fmt.Sprintf("restored metadata version %d", spec.MinMetaVersion)

	return message, m.Disk.Install(files.Stored{Version: spec.MinMetaVersion, ID: spec.MetadataID}, spec.Forced)
}

// start checks the stored metadata, and starts mfsmaster if it reaches the quorum's version record. Takeovers and
// in-place restarts both use it, because in either case the previous process may have been killed.
func (m *master) start(ctx context.Context, spec *resources.MasterSpecSpec) (time.Duration, error) {
	if m.container.Running && m.generation == 0 && m.container.PID != m.killedPID {
		return m.adopt(ctx)
	}

	// After a restart of antlerd, wait for the container inventory, so that a second master cannot disrupt a running
	// one. If this process mounted the file system, as at boot, no master can be using it, so do not wait for
	// containerd.
	if !m.mountedHere && (!m.inventory.Complete || m.container.Unknown) {
		return 0, nil
	}

	idle, err := m.idle()
	if err != nil {
		return 0, err
	}

	if !idle || m.suspended {
		return m.awaitIdle(ctx)
	}

	m.exitWaitSince = time.Time{}

	err = m.Disk.Prepare(false)
	if err != nil {
		m.fail(err)

		return 0, nil
	}

	afterFailure := m.startFailed
	if afterFailure {
		err = m.Disk.Repair()
		if err != nil {
			return 0, fmt.Errorf("repair the metadata: %w", err)
		}

		m.startFailed = false
	}

	stored, err := m.Disk.Stored(afterFailure)
	if err != nil {
		return 0, err
	}

	err = checkStartable(stored, *spec)
	if err != nil {
		m.fail(err)

		return 0, nil
	}

	// With a clock that lags behind the metadata, recently written data would stay locked until the clock caught up.
	last, err := m.Disk.LastTime()
	if err != nil {
		return 0, err
	}

	m.ObserveTime("the last metadata change", last)

	m.promoteFollower(stored)

	m.generation = max(m.generation, m.container.Generation) + 1

	// An in-place restart keeps its phase until the master responds: see checkHealth.
	if m.status.Phase != resources.MasterPhaseRestarting {
		err = m.enter(ctx, resources.MasterPhaseRecovering)
		if err != nil {
			return 0, err
		}
	}

	// Set gated even if DropRequests fails: the gate may still be closed from a switchover, so admit must open it.
	m.gated, m.gateErrorLogged = true, false

	err = m.Gate.DropRequests()
	if err != nil {
		m.logger.Warn("failed to block client requests; clients may briefly write to too few chunkservers", zap.Error(err))
	}

	return fastPoll, m.requestStart(ctx)
}

// idle reports whether no mfsmaster is running or about to start, and no prune is in progress. Preparing the data
// directory under a live mfsmaster would corrupt its writes.
func (m *master) idle() (bool, error) {
	requested := m.generation > 0
	if m.pruning() || m.container.Running || requested && (!m.container.Standby || m.container.StandbyGeneration != m.generation) {
		return false, nil
	}

	alive, err := m.Killer.Alive(Container)
	if err != nil {
		return false, fmt.Errorf("check whether mfsmaster has exited: %w", err)
	}

	return !alive, nil
}

// awaitIdle waits for the previous mfsmaster to exit, and for the replica's I/O to resume, because truncating a torn
// changelog would block until then. It does not interrupt a container that is being created: the retry would start
// from scratch and take just as long.
func (m *master) awaitIdle(ctx context.Context) (time.Duration, error) {
	switch {
	case m.suspended:
		m.exitWaitSince = time.Time{}

		return fastPoll, nil
	case m.exitWaitSince.IsZero():
		m.exitWaitSince = m.Now()

		return killPoll, nil
	}

	waited := m.Now().Sub(m.exitWaitSince)

	if waited >= killTimeout {
		err := m.selfFenceIfHung()
		if err != nil {
			return 0, err
		}
	}

	switch {
	case waited < m.Timing.StartDeadline:
		return killPoll, nil
	case m.container.Busy && waited < m.Timing.ContainerDeadline:
		return fastPoll, nil
	}

	m.exitWaitSince = time.Time{}

	if m.container.Busy {
		return m.abandon(ctx, m.containerTimeoutError())
	}

	return m.restart(ctx, fmt.Sprintf("the previous mfsmaster did not exit within %s", m.Timing.StartDeadline))
}

// selfFenceIfHung self-fences this node if the killed mfsmaster hangs in the kernel on an unresponsive disk. Such a
// node cannot release the replica, and would keep renewing its lease.
func (m *master) selfFenceIfHung() error {
	if !m.container.Running || m.container.PID != m.killedPID {
		return nil
	}

	alive, err := m.isRunning()
	if err != nil || !alive {
		return err
	}

	return m.SelfFence(fmt.Sprintf("mfsmaster (PID %d) still hangs in the kernel %s after SIGKILL, in state %s", m.killedPID, killTimeout, m.Activity(m.killedPID).DescribeState()))
}

// containerTimeoutError returns the error that abandons a start because containerd does not respond.
func (m *master) containerTimeoutError() error {
	return fmt.Errorf("containerd did not create the mfsmaster container within %s: see containerd's log on this node", m.Timing.ContainerDeadline)
}

// adopt takes over a master that was running before antlerd started.
func (m *master) adopt(ctx context.Context) (time.Duration, error) {
	m.generation, m.gated = m.container.Generation, false

	err := m.Gate.Allow()
	if err != nil {
		m.logger.Warn("failed to open the client gate; clients may be delayed", zap.Error(err))
	}

	return fastPoll, m.requestStart(ctx)
}

// requestStart writes a ContainerSpec that runs the container.
func (m *master) requestStart(ctx context.Context) error {
	err := m.writeSpec(ctx, false)
	if err != nil {
		return err
	}

	m.wanted, m.started, m.failures = true, m.Now(), 0

	return nil
}
