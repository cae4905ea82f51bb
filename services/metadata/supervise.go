package metadata

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
)

// supervise probes the master, and restarts it if it has exited or is unresponsive.
func (m *master) supervise(ctx context.Context, spec *resources.MasterSpecSpec) (time.Duration, error) {
	current := m.container.Generation == m.generation

	switch {
	case m.container.Running && current:
		return m.checkHealth(ctx, spec)
	case current && m.status.Phase != resources.MasterPhaseRecovering && m.status.Phase != resources.MasterPhaseRestarting:
		return m.replaceExited(ctx)
	case current && m.exited():
		m.startFailed = true

		return m.restart(ctx, "mfsmaster exited during startup")
	case m.container.Busy && m.Now().Sub(m.started) > m.Timing.ContainerDeadline:
		return m.abandon(ctx, m.containerTimeoutError())
	case !m.container.Busy && m.Now().Sub(m.started) > m.Timing.StartDeadline:
		return m.restart(ctx, "mfsmaster's container did not start: "+m.container.Error)
	}

	// A change of the container status triggers the next pass sooner.
	return time.Second, nil
}

// replaceExited handles a master that has exited by itself.
func (m *master) replaceExited(ctx context.Context) (time.Duration, error) {
	m.emit(events.MetadataMasterStopped, "mfsmaster exited: see `antlerctl logs mfsmaster -n %s`", m.config.Node.Name)
	m.startFailed = m.status.Phase == resources.MasterPhaseStarting

	return m.replace(ctx, "mfsmaster exited")
}

// exited reports whether the container has run and exited.
func (m *master) exited() bool { return !m.container.Running && m.container.Digest != "" }

// checkHealth probes the running master and updates the status from its response.
func (m *master) checkHealth(ctx context.Context, spec *resources.MasterSpecSpec) (time.Duration, error) {
	if m.announcedPID != m.container.PID && m.status.Phase != resources.MasterPhaseServing {
		// Restart the startup timeout, because creating the container may have taken long.
		m.announcedPID, m.started = m.container.PID, m.Now()
		m.emit(events.MetadataMasterStarted, "mfsmaster started (PID %d)", m.container.PID)
	}

	// An in-place restart keeps its phase until the master responds, so that the floating address stays on this node.
	if m.status.Phase != resources.MasterPhaseServing && !m.isStarting() {
		// After a canceled switchover, the master may have been running for a long time.
		m.started = m.Now()

		err := m.enter(ctx, resources.MasterPhaseStarting)
		if err != nil {
			return 0, err
		}
	}

	if spec.Paused {
		m.status.Answering, m.failures = false, 0

		return m.Timing.ProbeInterval, nil
	}

	info, err := m.probe(ctx)
	if err != nil {
		return m.probeFailed(ctx, err)
	}

	if info.MetaVersion < spec.MinMetaVersion {
		return m.abandon(ctx, fmt.Errorf("mfsmaster loaded version %d, but the cluster has served version %d, so it would destroy newer data: run `antlerctl metadata sources` to list other copies", info.MetaVersion, spec.MinMetaVersion))
	}

	if m.status.Phase != resources.MasterPhaseServing {
		m.answeredAt = m.Now()
		m.emit(events.MetadataMasterAnswering, "mfsmaster %s is responding at metadata version %d", info.Version, info.MetaVersion)
	}

	if m.Now().Sub(m.answeredAt) >= restartResetAfter {
		m.consecutiveRestarts = 0
	}

	if m.failures > 0 {
		m.logger.Info("mfsmaster is responding again", zap.String("since", m.Activity(m.container.PID).DescribeSince(m.firstActivity)))
	}

	m.failures = 0
	m.status.Phase, m.status.Answering, m.status.Error = resources.MasterPhaseServing, true, ""
	m.status.Version, m.status.MetaVersion, m.status.MetadataID = info.Version, info.MetaVersion, info.MetadataID
	m.status.TotalSpace, m.status.FreeSpace, m.status.Chunks = info.TotalSpace, info.FreeSpace, info.Chunks
	m.status.Chunkservers = info.Chunkservers

	m.expectChunkservers(spec.Chunkservers)

	if m.gated {
		m.admit(spec)
	}

	return m.Timing.ProbeInterval, nil
}

// probe queries the master. A starting master is polled in a way that costs it little and detects its first response
// immediately, because clients are waiting for it.
func (m *master) probe(ctx context.Context) (Info, error) {
	prober, timeout := m.Prober, m.Timing.ProbeTimeout
	if m.isStarting() {
		prober, timeout = retryingProber{m.Prober}, startupProbeTimeout
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	return m.pending.probe(ctx, prober, m.container.PID)
}

// isStarting reports whether the master has yet to respond for the first time.
func (m *master) isStarting() bool {
	return m.status.Phase == resources.MasterPhaseStarting || m.status.Phase == resources.MasterPhaseRestarting
}

// probeFailed handles a failed probe. A master that has responded before is restarted after ProbesFailed consecutive
// failures, or after slowMasterTimeout if it is slow rather than hung. Failures do not count while I/O is suspended.
func (m *master) probeFailed(ctx context.Context, err error) (time.Duration, error) {
	if m.suspended {
		m.status.Answering, m.failures, m.started = false, 0, m.Now()

		return fastPoll, nil
	}

	if m.isStarting() {
		return m.awaitStartup(ctx)
	}

	before := m.lastActivity
	m.lastActivity = m.Activity(m.container.PID)

	// The container status is late while containerd creates the spare.
	if m.lastActivity.Exited() {
		return m.replaceExited(ctx)
	}

	if m.Committing != nil && m.Committing() {
		m.failures = 0

		return fastPoll, nil
	}

	m.failures++
	m.status.Answering = false

	if m.failures == 1 {
		m.unresponsiveSince, m.firstActivity = m.Now(), m.lastActivity
		m.emit(events.MetadataMasterSilent, "mfsmaster is not responding: %v", err)
	}

	switch {
	case m.failures < m.Timing.ProbesFailed:
		return fastPoll, nil
	case !m.lastActivity.StuckSince(before) && m.Now().Sub(m.unresponsiveSince) < slowMasterTimeout:
		return fastPoll, nil
	}

	reason := fmt.Sprintf("mfsmaster failed %d consecutive probes: %s", m.failures, m.lastActivity.DescribeSince(m.firstActivity))

	wait, err := m.replace(ctx, "mfsmaster is running but not responding")
	if err == nil {
		m.emit(events.MetadataMasterKilled, "%s", reason)
	}

	return wait, err
}

// awaitStartup handles a master that has not responded yet. Its timeout is StartDeadline, extended to LoadDeadline
// while it makes progress: the metadata of many files takes long to load, and a restart would begin from scratch.
func (m *master) awaitStartup(ctx context.Context) (time.Duration, error) {
	now := m.Now()
	waited := now.Sub(m.started)

	switch {
	case waited < m.Timing.StartDeadline:
		return fastPoll, nil
	case !m.makingProgress(now):
		return m.restart(ctx, fmt.Sprintf("mfsmaster did not respond within %s of starting", m.Timing.StartDeadline))
	case waited < m.Timing.LoadDeadline:
		return fastPoll, nil
	}

	return m.abandon(ctx, fmt.Errorf("mfsmaster is still busy %s after starting and has not responded: see `antlerctl logs mfsmaster`", m.Timing.LoadDeadline))
}

// abandon kills the master and reports that this node cannot serve, so that another node can take over.
func (m *master) abandon(ctx context.Context, err error) (time.Duration, error) {
	m.fail(err)

	return 0, errors.Join(m.kill(ctx), m.requestStop(ctx))
}

// makingProgress reports whether the master has done any work since the previous sample. It takes at most one sample
// per loadCheckInterval.
func (m *master) makingProgress(now time.Time) bool {
	if now.Sub(m.sampledAt) < loadCheckInterval {
		return true
	}

	before, first := m.lastActivity, m.sampledAt.Before(m.started)
	m.lastActivity, m.sampledAt = m.Activity(m.container.PID), now

	if first {
		m.emit(events.MetadataMasterLoading, "mfsmaster is still loading its metadata %s after starting", now.Sub(m.started).Round(time.Second))

		return true
	}

	return m.lastActivity.WorkedSince(before)
}

// restart kills the master for an in-place restart. After MaxRestarts consecutive restarts it fails the node instead.
func (m *master) restart(ctx context.Context, reason string) (time.Duration, error) {
	err := m.kill(ctx)
	if err != nil {
		return 0, err
	}

	m.status.Answering = false

	if m.consecutiveRestarts >= MaxRestarts {
		m.fail(fmt.Errorf("%s, after %d restarts: see `antlerctl logs mfsmaster`", reason, m.consecutiveRestarts))

		return 0, m.requestStop(ctx)
	}

	m.consecutiveRestarts++
	m.status.Restarts++
	m.status.Error = reason

	err = m.enter(ctx, resources.MasterPhaseRestarting)
	if err != nil {
		return 0, err
	}

	// The new process starts once the old one has certainly exited: see start.
	return killPoll, m.requestStop(ctx)
}
