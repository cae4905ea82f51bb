package containers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"antler/api/resources"
)

// defaultStopTimeout applies to specs without a StopTimeout.
const defaultStopTimeout = 10 * time.Second

const (
	// callTimeout bounds a call to the runtime. Creating a container takes seconds under emulation, and a minute on a
	// loaded CPU; so does finding one if its remains must be deleted. The timeout is generous because containerd does
	// not clean up after a canceled call, and the retry starts from scratch.
	callTimeout = 3 * time.Minute
	// killTimeout is the time allowed for a stop beyond the spec's graceful stop timeout.
	killTimeout = 10 * time.Second
)

// supervisor reconciles one container. Each runs in its own goroutine, so that a slow stop delays no other container.
type supervisor struct {
	name    string
	runtime Runtime
	logPath string
	logger  *zap.Logger
	// changed is called after every change of the status.
	changed func()
	wake    chan struct{}

	mu   sync.Mutex
	want *resources.ContainerSpecSpec
	// last is the most recent non-nil spec. It determines how the container is stopped.
	last resources.ContainerSpecSpec
	// decided is set once set has been called.
	decided bool
	status  resources.ContainerStatusSpec
	// gone is set once the container has no spec and is fully deleted.
	gone bool

	// Owned by run.
	task *Task
	// protected is the task whose OOM score has been lowered.
	protected *Task
	// known is set once Find has established whether a task is running.
	known bool
	// exitedVersion identifies the spec whose process last exited on its own, until another is started.
	exitedVersion string
	// since is when the container was last started or stopped.
	since time.Time
	// spare is the digest of the prepared spare, or "" if there is none.
	spare string
	// leftover is set while a stopped container has yet to be deleted.
	leftover bool
	// crash is the backoff for restarting a process that exited; retry is the backoff for failed runtime calls.
	crash, retry backoff
	// codes tracks the goroutines that wait for exit codes.
	codes sync.WaitGroup
}

func newSupervisor(name string, runtime Runtime, logPath string, logger *zap.Logger, changed func()) *supervisor {
	return &supervisor{
		name:    name,
		runtime: runtime,
		logPath: logPath,
		logger:  logger.With(zap.String("container", name)),
		changed: changed,
		wake:    make(chan struct{}, 1),
		status:  resources.ContainerStatusSpec{LogPath: logPath, Unknown: true},
	}
}

// set replaces the desired spec; nil removes the container. It never blocks.
func (sv *supervisor) set(want *resources.ContainerSpecSpec) {
	sv.mu.Lock()
	sv.want, sv.decided = want, true

	if want != nil {
		sv.last = *want
	}
	sv.mu.Unlock()

	select {
	case sv.wake <- struct{}{}:
	default:
	}
}

func (sv *supervisor) wanted() *resources.ContainerSpecSpec {
	sv.mu.Lock()
	defer sv.mu.Unlock()

	return sv.want
}

// report returns the status, and whether the container is gone for good.
func (sv *supervisor) report() (resources.ContainerStatusSpec, bool) {
	sv.mu.Lock()
	defer sv.mu.Unlock()

	return sv.status, sv.gone
}

func (sv *supervisor) isGone() bool {
	_, gone := sv.report()

	return gone
}

func (sv *supervisor) update(change func(*resources.ContainerStatusSpec)) {
	sv.mu.Lock()
	before := sv.status
	change(&sv.status)
	same := sv.status == before
	sv.mu.Unlock()

	if !same {
		sv.changed()
	}
}

// callContext returns the context for a runtime call, and marks the container busy until the end of the pass.
func (sv *supervisor) callContext(ctx context.Context) (context.Context, context.CancelFunc) {
	sv.update(func(s *resources.ContainerStatusSpec) { s.Busy = true })

	return context.WithTimeout(ctx, callTimeout)
}

// endPass clears Busy and reports the pass's error in the same status update.
func (sv *supervisor) endPass(err error) {
	sv.update(func(s *resources.ContainerStatusSpec) {
		s.Busy = false

		if err != nil {
			s.Error = err.Error()
		}
	})
}

// run reconciles the container, retrying with backoff, until it has no spec and is deleted, or until ctx is done.
// Cancellation leaves a running task alone: tasks outlive antlerd.
func (sv *supervisor) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := sv.ensureKnown(ctx)
		// Read the spec afterwards, because ensureKnown may take seconds.
		want := sv.wanted()

		if err == nil {
			err = sv.reconcile(ctx, want)
		}

		sv.protect(want)

		sv.endPass(err)

		if err != nil {
			sv.logger.Warn("failed to reconcile container", zap.Error(err))
			sv.wait(ctx, sv.retry.next())

			continue
		}

		sv.retry.reset()

		if want == nil && sv.finish() {
			return
		}

		sv.wait(ctx, sv.untilSpare(want))
	}
}

// finish marks the supervisor as gone, unless it has received a new spec in the meantime.
func (sv *supervisor) finish() bool {
	sv.mu.Lock()
	defer sv.mu.Unlock()

	if sv.want != nil {
		return false
	}

	sv.gone = true

	defer sv.changed()

	return true
}

// wait blocks until the spec changes, the task exits, ctx is done or pause elapses. A zero pause means no timeout.
func (sv *supervisor) wait(ctx context.Context, pause time.Duration) {
	var timer <-chan time.Time

	if pause > 0 {
		t := time.NewTimer(pause)
		defer t.Stop()

		timer = t.C
	}

	var exited <-chan struct{}
	if sv.task != nil {
		exited = sv.task.Exited
	}

	select {
	case <-ctx.Done():
	case <-sv.wake:
	case <-timer:
	case <-exited:
		sv.exited(ctx)
	}
}

// exited records the task's exit. If the task will be restarted, it waits for the crash backoff.
func (sv *supervisor) exited(ctx context.Context) {
	// Remember which spec exited. The container runs again only if Restart is set or the spec is replaced.
	sv.exitedVersion = version(sv.task.Digest, sv.task.Generation)
	pid, code := sv.task.PID, sv.task.ExitCode
	sv.task = nil

	// Report the exit immediately and the exit code once it is known: the owner may be waiting only for the exit.
	sv.update(func(s *resources.ContainerStatusSpec) { s.Running, s.PID, s.Adopted, s.Ended = false, 0, false, true })

	want := sv.wanted()
	if want == nil || !want.Restart {
		sv.codes.Go(func() { sv.recordExitCode(pid, <-code) })

		return
	}

	sv.recordExitCode(pid, <-code)

	if time.Since(sv.since) >= backoffResetAfter {
		sv.crash.reset()
	}

	sv.update(func(s *resources.ContainerStatusSpec) {
		s.Error = fmt.Sprintf("process exited with code %d and is being restarted: see %s", s.ExitCode, sv.logPath)
	})
	sv.wait(ctx, sv.crash.next())
}

func (sv *supervisor) recordExitCode(pid, code int) {
	sv.logger.Info("process exited", zap.Int("pid", pid), zap.Int("code", code))
	sv.update(func(s *resources.ContainerStatusSpec) { s.ExitCode = code })
}

func version(digest string, generation uint64) string {
	return fmt.Sprintf("%s/%d", digest, generation)
}

// reconcile performs every step that is currently due.
func (sv *supervisor) reconcile(ctx context.Context, want *resources.ContainerSpecSpec) error {
	if want == nil {
		return errors.Join(sv.stop(ctx), sv.delete(ctx), sv.removeSpare(ctx))
	}

	if sv.task != nil {
		if !want.Stopped && !stale(sv.task, want) {
			sv.update(func(s *resources.ContainerStatusSpec) { s.Error = "" })

			return sv.prepare(ctx, *want)
		}

		err := sv.stop(ctx)
		if err == nil && !want.Spare {
			err = sv.delete(ctx)
		}

		if err != nil {
			return err
		}
	}

	sv.update(func(s *resources.ContainerStatusSpec) {
		s.Standby, s.StandbyGeneration = want.Stopped, 0

		if want.Stopped {
			s.StandbyGeneration = want.Generation
		}
	})

	if want.Stopped {
		err := sv.prepare(ctx, *want)
		if err == nil {
			sv.update(func(s *resources.ContainerStatusSpec) { s.Error = "" })
		}

		return err
	}

	if !want.Restart && sv.exitedVersion == version(Digest(*want), want.Generation) {
		return nil
	}

	return sv.start(ctx, *want)
}

// stale reports whether the running task must be replaced to match want.
func stale(task *Task, want *resources.ContainerSpecSpec) bool {
	if task.Generation != want.Generation {
		return true
	}

	return want.RestartOnChange && task.Digest != Digest(*want)
}

func (sv *supervisor) start(ctx context.Context, want resources.ContainerSpecSpec) error {
	ctx, cancel := sv.callContext(ctx)
	defer cancel()

	restarted := sv.exitedVersion != ""
	sv.spare = ""

	task, err := sv.runtime.Start(ctx, sv.name, want)
	if err != nil {
		// The task may have started despite the error, so look for it before the retry.
		sv.known = false

		return fmt.Errorf("start container %q: %w", sv.name, err)
	}

	if restarted {
		sv.update(func(s *resources.ContainerStatusSpec) { s.Restarts++ })
	}

	sv.logger.Info("started", zap.Int("pid", task.PID))
	sv.setRunning(task, false)

	return nil
}

func (sv *supervisor) setRunning(task *Task, adopted bool) {
	// The new task has replaced the remains of the previous one.
	sv.task, sv.since, sv.exitedVersion, sv.leftover = task, time.Now(), "", false
	sv.update(func(s *resources.ContainerStatusSpec) {
		s.Running, s.PID, s.Adopted, s.Unknown, s.Error = true, task.PID, adopted, false, ""
		s.Digest, s.Generation = task.Digest, task.Generation
	})
}

// stop stops the container as the most recent spec prescribes. Deleting its remains is a separate step, because that
// takes longer and nothing waits for it.
func (sv *supervisor) stop(ctx context.Context) error {
	sv.mu.Lock()
	signal, timeout := stopSettings(sv.last)
	sv.mu.Unlock()

	if sv.task == nil {
		signal, timeout = syscall.SIGKILL, 0
	}

	// Allow extra time for SIGKILL and the cleanup.
	ctx, cancel := context.WithTimeout(ctx, timeout+killTimeout)
	defer cancel()

	err := sv.runtime.Stop(ctx, sv.name, signal, timeout)
	if err != nil {
		return fmt.Errorf("stop container %q: %w", sv.name, err)
	}

	if sv.task != nil {
		sv.logger.Info("stopped", zap.Int("pid", sv.task.PID))
	}

	sv.update(func(s *resources.ContainerStatusSpec) {
		s.Running, s.PID, s.Adopted, s.Error = false, 0, false, ""
	})

	sv.task, sv.since, sv.leftover = nil, time.Now(), true

	return nil
}

func stopSettings(want resources.ContainerSpecSpec) (syscall.Signal, time.Duration) {
	signal, timeout := syscall.SIGTERM, defaultStopTimeout

	if want.StopSignal != 0 {
		signal = syscall.Signal(want.StopSignal)
	}

	if want.StopTimeout != 0 {
		timeout = time.Duration(want.StopTimeout) * time.Second
	}

	return signal, timeout
}
