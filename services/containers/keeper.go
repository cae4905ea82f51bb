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
type keeper struct {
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
	told   bool
	status resources.ContainerStatusSpec
	// gone is set once the container has no spec and is fully deleted.
	gone bool

	// Owned by run.
	task  *Task
	known bool
	ended string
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

func newKeeper(name string, runtime Runtime, logPath string, logger *zap.Logger, changed func()) *keeper {
	return &keeper{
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
func (k *keeper) set(want *resources.ContainerSpecSpec) {
	k.mu.Lock()
	k.want, k.told = want, true

	if want != nil {
		k.last = *want
	}
	k.mu.Unlock()

	select {
	case k.wake <- struct{}{}:
	default:
	}
}

func (k *keeper) wanted() *resources.ContainerSpecSpec {
	k.mu.Lock()
	defer k.mu.Unlock()

	return k.want
}

// report returns the status, and whether the container is gone for good.
func (k *keeper) report() (resources.ContainerStatusSpec, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()

	return k.status, k.gone
}

func (k *keeper) isGone() bool {
	_, gone := k.report()

	return gone
}

func (k *keeper) update(change func(*resources.ContainerStatusSpec)) {
	k.mu.Lock()
	before := k.status
	change(&k.status)
	same := k.status == before
	k.mu.Unlock()

	if !same {
		k.changed()
	}
}

// callContext returns the context for a runtime call, and marks the container busy until the end of the pass.
func (k *keeper) call(ctx context.Context) (context.Context, context.CancelFunc) {
	k.update(func(s *resources.ContainerStatusSpec) { s.Busy = true })

	return context.WithTimeout(ctx, callTimeout)
}

// endPass clears Busy and reports the pass's error in the same status update.
func (k *keeper) turned(err error) {
	k.update(func(s *resources.ContainerStatusSpec) {
		s.Busy = false

		if err != nil {
			s.Error = err.Error()
		}
	})
}

// run reconciles the container, retrying with backoff, until it has no spec and is deleted, or until ctx is done.
// Cancellation leaves a running task alone: tasks outlive antlerd.
func (k *keeper) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := k.look(ctx)
		// Read the spec afterwards, because ensureKnown may take seconds.
		want := k.wanted()

		if err == nil {
			err = k.converge(ctx, want)
		}

		k.turned(err)

		if err != nil {
			k.logger.Warn("failed to reconcile container", zap.Error(err))
			k.wait(ctx, k.retry.next())

			continue
		}

		k.retry.reset()

		if want == nil && k.finish() {
			return
		}

		k.wait(ctx, k.untilSpare(want))
	}
}

// finish marks the supervisor as gone, unless it has received a new spec in the meantime.
func (k *keeper) finish() bool {
	k.mu.Lock()
	defer k.mu.Unlock()

	if k.want != nil {
		return false
	}

	k.gone = true

	defer k.changed()

	return true
}

// wait blocks until the spec changes, the task exits, ctx is done or pause elapses. A zero pause means no timeout.
func (k *keeper) wait(ctx context.Context, pause time.Duration) {
	var timer <-chan time.Time

	if pause > 0 {
		t := time.NewTimer(pause)
		defer t.Stop()

		timer = t.C
	}

	var exited <-chan struct{}
	if k.task != nil {
		exited = k.task.Exited
	}

	select {
	case <-ctx.Done():
	case <-k.wake:
	case <-timer:
	case <-exited:
		k.exited(ctx)
	}
}

// exited records the task's exit. If the task will be restarted, it waits for the crash backoff.
func (k *keeper) exited(ctx context.Context) {
	// Remember which spec exited. The container runs again only if Restart is set or the spec is replaced.
	k.ended = version(k.task.Digest, k.task.Generation)
	pid, code := k.task.PID, k.task.ExitCode
	k.task = nil

	// Report the exit immediately and the exit code once it is known: the owner may be waiting only for the exit.
	k.update(func(s *resources.ContainerStatusSpec) { s.Running, s.PID, s.Adopted, s.Ended = false, 0, false, true })

	want := k.wanted()
	if want == nil || !want.Restart {
		k.codes.Go(func() { k.exitedWith(pid, <-code) })

		return
	}

	k.exitedWith(pid, <-code)

	if time.Since(k.since) >= backoffForget {
		k.crash.reset()
	}

	k.update(func(s *resources.ContainerStatusSpec) {
		s.Error = fmt.Sprintf("process exited with code %d and is being restarted: see %s", s.ExitCode, k.logPath)
	})
	k.wait(ctx, k.crash.next())
}

func (k *keeper) exitedWith(pid, code int) {
	k.logger.Info("process exited", zap.Int("pid", pid), zap.Int("code", code))
	k.update(func(s *resources.ContainerStatusSpec) { s.ExitCode = code })
}

func version(digest string, generation uint64) string {
	return fmt.Sprintf("%s/%d", digest, generation)
}

// reconcile performs every step that is currently due.
func (k *keeper) converge(ctx context.Context, want *resources.ContainerSpecSpec) error {
	if want == nil {
		return errors.Join(k.remove(ctx), k.delete(ctx), k.removeSpare(ctx))
	}

	if k.task != nil {
		if !want.Stopped && !stale(k.task, want) {
			k.update(func(s *resources.ContainerStatusSpec) { s.Error = "" })

			return k.prepare(ctx, *want)
		}

		err := k.remove(ctx)
		if err == nil && !want.Spare {
			err = k.delete(ctx)
		}

		if err != nil {
			return err
		}
	}

	k.update(func(s *resources.ContainerStatusSpec) {
		s.Standby, s.StandbyGeneration = want.Stopped, 0

		if want.Stopped {
			s.StandbyGeneration = want.Generation
		}
	})

	if want.Stopped {
		err := k.prepare(ctx, *want)
		if err == nil {
			k.update(func(s *resources.ContainerStatusSpec) { s.Error = "" })
		}

		return err
	}

	if !want.Restart && k.ended == version(Digest(*want), want.Generation) {
		return nil
	}

	return k.start(ctx, *want)
}

// stale reports whether the running task must be replaced to match want.
func stale(task *Task, want *resources.ContainerSpecSpec) bool {
	if task.Generation != want.Generation {
		return true
	}

	return want.RestartOnChange && task.Digest != Digest(*want)
}

func (k *keeper) start(ctx context.Context, want resources.ContainerSpecSpec) error {
	ctx, cancel := k.call(ctx)
	defer cancel()

	again := k.ended != ""
	k.spare = ""

	task, err := k.runtime.Start(ctx, k.name, want)
	if err != nil {
		// The task may have started despite the error, so look for it before the retry.
		k.known = false

		return fmt.Errorf("start container %q: %w", k.name, err)
	}

	if again {
		k.update(func(s *resources.ContainerStatusSpec) { s.Restarts++ })
	}

	k.logger.Info("started", zap.Int("pid", task.PID))
	k.running(task, false)

	return nil
}

func (k *keeper) running(task *Task, adopted bool) {
	// The new task has replaced the remains of the previous one.
	k.task, k.since, k.ended, k.leftover = task, time.Now(), "", false
	k.update(func(s *resources.ContainerStatusSpec) {
		s.Running, s.PID, s.Adopted, s.Unknown, s.Error = true, task.PID, adopted, false, ""
		s.Digest, s.Generation = task.Digest, task.Generation
	})
}

// stop stops the container as the most recent spec prescribes. Deleting its remains is a separate step, because that
// takes longer and nothing waits for it.
func (k *keeper) remove(ctx context.Context) error {
	k.mu.Lock()
	signal, timeout := stopping(k.last)
	k.mu.Unlock()

	if k.task == nil {
		signal, timeout = syscall.SIGKILL, 0
	}

	// Allow extra time for SIGKILL and the cleanup.
	ctx, cancel := context.WithTimeout(ctx, timeout+killTimeout)
	defer cancel()

	err := k.runtime.Stop(ctx, k.name, signal, timeout)
	if err != nil {
		return fmt.Errorf("stop container %q: %w", k.name, err)
	}

	if k.task != nil {
		k.logger.Info("stopped", zap.Int("pid", k.task.PID))
	}

	k.update(func(s *resources.ContainerStatusSpec) {
		s.Running, s.PID, s.Adopted, s.Error = false, 0, false, ""
	})

	k.task, k.since, k.leftover = nil, time.Now(), true

	return nil
}

func stopping(want resources.ContainerSpecSpec) (syscall.Signal, time.Duration) {
	signal, timeout := syscall.SIGTERM, defaultStopTimeout

	if want.StopSignal != 0 {
		signal = syscall.Signal(want.StopSignal)
	}

	if want.StopTimeout != 0 {
		timeout = time.Duration(want.StopTimeout) * time.Second
	}

	return signal, timeout
}
