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
		m.status.Formatted, m.inARow = false, 0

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

	if wait, err := m.examine(ctx); wait > 0 || err != nil {
		return wait, err
	}

	if !m.wanted {
		return m.start(ctx, spec)
	}

	return m.supervise(ctx, spec)
}

// mount checks and mounts the file system. If there is none and the quorum has consented, it formats the device first.
func (m *master) mount(ctx context.Context, spec *resources.MasterSpecSpec) error {
	there, err := m.Disk.HasFileSystem(spec.Device)
	if err != nil {
		return err
	}

	if !there && !spec.Format {
		return fmt.Errorf("%s has no file system, although the cluster has served from one: this replica's content is lost", spec.Device)
	}

	if !there {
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
		made, err := m.firstContent(spec)

		switch {
		case err != nil && spec.MinMetaVersion > 0:
			// This node has no staged copy to restore, but another node may.
			m.fail(err)

			return nil
		case err != nil:
			return err
		}

		m.emit(events.MetadataFormatted, "%s", made)
	}

	m.status.Formatted = true

	return m.enter(ctx, resources.MasterPhaseFormatting)
}

// writeInitialMetadata writes the empty metadata of a new cluster, or installs the metadata that an operator is
// restoring. Only a restore has a nonzero MinMetaVersion.
func (m *master) firstContent(spec *resources.MasterSpecSpec) (made string, err error) {
	if spec.MinMetaVersion == 0 {
		return "created the file system and empty metadata", m.Disk.Prepare(true)
	}

	made = fmt.Sprintf("restored metadata version %d", spec.MinMetaVersion)

	return made, m.Disk.Install(files.Stored{Version: spec.MinMetaVersion, ID: spec.MetadataID}, spec.Forced)
}

// start checks the stored metadata, and starts mfsmaster if it reaches the quorum's version record. Takeovers and
// in-place restarts both use it, because in either case the previous process may have been killed.
func (m *master) start(ctx context.Context, spec *resources.MasterSpecSpec) (time.Duration, error) {
	if m.running.Running && m.generation == 0 && m.running.PID != m.killed {
		return m.adopt(ctx)
	}

	// After a restart of antlerd, wait for the container inventory, so that a second master cannot disrupt a running
	// one. If this process mounted the file system, as at boot, no master can be using it, so do not wait for
	// containerd.
	if !m.mountedHere && (!m.inventory.Complete || m.running.Unknown) {
		return 0, nil
	}

	over, err := m.over()
	if err != nil {
		return 0, err
	}

	if !over || m.frozen {
		return m.waitForEnd(ctx)
	}

	m.endingSince = time.Time{}

	err = m.Disk.Prepare(false)
	if err != nil {
		m.fail(err)

		return 0, nil
	}

	again := m.stumbled
	if again {
		err = m.mend()
		if err != nil {
			return 0, err
		}
	}

	stored, err := m.Disk.Stored(again)
	if err != nil {
		return 0, err
	}

	err = mayStart(stored, *spec)
	if err != nil {
		m.fail(err)

		return 0, nil
	}

	// With a clock that lags behind the metadata, recently written data would stay locked until the clock caught up.
	last, err := m.Disk.LastTime()
	if err != nil {
		return 0, err
	}

	m.Heard("the last metadata change", last)

	m.generation = max(m.generation, m.running.Generation) + 1

	// An in-place restart keeps its phase until the master responds: see checkHealth.
	if m.status.Phase != resources.MasterPhaseRestarting {
		err = m.enter(ctx, resources.MasterPhaseRecovering)
		if err != nil {
			return 0, err
		}
	}

	// Set gated even if DropRequests fails: the gate may still be closed from a switchover, so admit must open it.
	m.holding, m.stuck = true, false

	err = m.Door.DropRequests()
	if err != nil {
		m.logger.Warn("failed to block client requests; clients may briefly write to only one chunkserver, or to none", zap.Error(err))
	}

	return startingProbe, m.want(ctx)
}

// repair fixes known defects of the metadata that may have caused the previous start to fail.
func (m *master) mend() error {
	what, err := m.Disk.Mend()
	if err != nil {
		return fmt.Errorf("repair the metadata: %w", err)
	}

	m.stumbled = false

	if what != "" {
		m.emit(events.MetadataMended, "%s", what)
	}

	return nil
}

// idle reports whether no mfsmaster is running or about to start, and no prune is in progress. Preparing the data
// directory under a live mfsmaster would corrupt its writes.
func (m *master) over() (bool, error) {
	asked := m.generation > 0
	if m.makesRoom() || m.running.Running || asked && (!m.running.Standby || m.running.StandbyGeneration != m.generation) {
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
func (m *master) waitForEnd(ctx context.Context) (time.Duration, error) {
	switch {
	case m.frozen:
		m.endingSince = time.Time{}

		return startingProbe, nil
	case m.endingSince.IsZero():
		m.endingSince = m.Now()

		return killPoll, nil
	}

	waited := m.Now().Sub(m.endingSince)

	if waited >= killPatience {
		err := m.relieve()
		if err != nil {
			return 0, err
		}
	}

	switch {
	case waited < m.Timing.StartDeadline:
		return killPoll, nil
	case m.running.Busy && waited < m.Timing.ContainerDeadline:
		return startingProbe, nil
	}

	m.endingSince = time.Time{}

	if m.running.Busy {
		return m.abandon(ctx, m.unmade())
	}

	return m.restart(ctx, fmt.Sprintf("the previous mfsmaster did not exit within %s", m.Timing.StartDeadline))
}

// selfFenceIfHung self-fences this node if the killed mfsmaster hangs in the kernel on an unresponsive disk. Such a
// node cannot release the replica, and would keep renewing its lease.
func (m *master) relieve() error {
	if !m.running.Running || m.running.PID != m.killed {
		return nil
	}

	alive, err := m.runs()
	if err != nil || !alive {
		return err
	}

	return m.Relieve(fmt.Sprintf("mfsmaster (PID %d) still hangs in the kernel %s after SIGKILL, in state %s", m.killed, killPatience, m.Activity(m.killed).Where()))
}

// containerTimeoutError returns the error that abandons a start because containerd does not respond.
func (m *master) unmade() error {
	return fmt.Errorf("containerd did not create the mfsmaster container within %s: see containerd's log on this node", m.Timing.ContainerDeadline)
}

// adopt takes over a master that was running before antlerd started.
func (m *master) adopt(ctx context.Context) (time.Duration, error) {
	m.generation, m.holding = m.running.Generation, false

	err := m.Door.Allow()
	if err != nil {
		m.logger.Warn("failed to open the client gate; clients may be delayed", zap.Error(err))
	}

	return startingProbe, m.want(ctx)
}

// requestStart writes a ContainerSpec that runs the container.
func (m *master) want(ctx context.Context) error {
	err := m.writeSpec(ctx, false)
	if err != nil {
		return err
	}

	m.wanted, m.started, m.failures = true, m.Now(), 0

	return nil
}
