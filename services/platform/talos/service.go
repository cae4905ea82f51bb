package talos

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// Launcher starts antlerd on the node.
type Node interface {
	// Start starts antlerd, after stopping the previous one.
	Start(ctx context.Context) (Daemon, error)
	// Running returns the running antlerd, or nil.
	Running(ctx context.Context) (Daemon, error)
}

// Daemon is a running or exited antlerd.
type Daemon interface {
	// Exited receives the exit code once.
	Exited() <-chan int
	// Signal signals the process. It is not an error if the process has exited.
	Signal(ctx context.Context, signal syscall.Signal) error
	// Remove deletes the container and stops following it.
	Remove(ctx context.Context) error
	// Detach stops following antlerd and leaves it running.
	Leave() error
}

// ErrUnconfigured means that the node has no configuration.
var ErrUnconfigured = errors.New("this node has no ExtensionServiceConfig called antler: patch its machine configuration with the " +
	"NODE.talos-service.yaml that `antlerctl gen config --talos` generated for it; if antlerd does not pick it up, run `talosctl service ext-antler restart`")

// Service is the extension service that Talos runs.
type Service struct {
	Node   Node
	Logger *zap.Logger
	// Validate checks the node's configuration.
	Judge func(ctx context.Context) error
	// HostShuttingDown is called when the service is stopped. It reports whether the host is shutting down and antlerd
	// has been notified. If not, antlerd keeps running.
	GoesDown func(ctx context.Context) bool
	// StageTimeout limits HostShuttingDown. StopTimeout, which includes StageTimeout, is how long antlerd has to hand
	// over and exit during a host shutdown. RemoveTimeout limits the removal of its container afterwards.
	AskTime, StopTime, RemoveTime time.Duration
	// RetryInterval is the time between attempts to start antlerd while containerd is unavailable.
	RetryInterval time.Duration
	// ValidateInterval is how often a rejected configuration is validated again while the previous antlerd keeps
	// running. If there is no previous antlerd, the service exits after ConfigErrorExitDelay: Talos restarts it, and
	// the result is the same until the operator fixes the configuration.
	JudgeInterval, SecondThoughts time.Duration
}

// Intervals of the service in production. The shutdown timeouts are in timeouts.go.
const (
	RetryInterval = time.Second
	JudgeInterval = time.Minute
)

// Run starts antlerd, replacing any previous one, and returns when antlerd exits or ctx is done. It returns an error
// if antlerd exits unexpectedly.
func (s *Service) Run(ctx context.Context) error {
	// Talos's stop timeout starts when it signals the service, whatever the service is doing then.
	stopping, cancel := outliving(ctx, s.StopTime)
	defer cancel()

	refused := s.Judge(ctx)
	if refused != nil {
		mended, err := s.refuse(ctx, stopping, refused)
		if !mended {
			return err
		}
	}

	daemon, err := s.start(ctx)
	if err != nil {
		return errors.Join(err, s.stopEarlier(stopping))
	}

	select {
	case code := <-daemon.Exited():
		return s.ended(daemon, code)
	case <-ctx.Done():
		return s.stop(stopping, daemon)
	}
}

// withGracePeriod returns a context that is canceled d after ctx is done.
func outliving(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		wait(out, d)
		cancel()
	})

	return out, func() {
		stop()
		cancel()
	}
}

func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// handleInvalidConfig reports a rejected configuration without changing the node. A running antlerd keeps its current
// configuration, and the service stays up because nothing else would notify that antlerd of a host shutdown. It
// returns true once the configuration is valid.
func (s *Service) refuse(ctx, stopping context.Context, refused error) (mended bool, err error) {
	s.tell(refused)

	daemon, err := s.Node.Running(ctx)
	if err != nil {
		s.Logger.Warn("cannot determine whether antlerd is running", zap.Error(err))
	}

	if daemon != nil {
		return s.standBy(ctx, stopping, daemon, refused)
	}

	// When the first configuration document arrives, Talos starts a service that has exited cleanly. It does not touch
	// a service in a restart loop, which would therefore never see the document.
	if errors.Is(refused, ErrUnconfigured) {
		return false, nil
	}

	wait(ctx, s.SecondThoughts)

	if ctx.Err() != nil {
		return false, s.stopEarlier(stopping)
	}

	return false, refused
}

// awaitValidConfig follows the previous antlerd while the configuration is rejected.
func (s *Service) standBy(ctx, stopping context.Context, daemon Daemon, refused error) (mended bool, err error) {
	ticker := time.NewTicker(s.JudgeInterval)
	defer ticker.Stop()

	for {
		select {
		case code := <-daemon.Exited():
			return false, s.ended(daemon, code)
		case <-ctx.Done():
			return false, s.stop(stopping, daemon)
		case <-ticker.C:
		}

		again := s.Judge(ctx)
		if again == nil {
			err = daemon.Leave()

			return err == nil, err
		}

		if again.Error() != refused.Error() {
			s.tell(again)
			refused = again
		}
	}
}

// logRejection logs the configuration errors, one per line.
func (s *Service) tell(refused error) {
	s.Logger.Warn(fmt.Sprintf("the configuration is rejected; this node is left unchanged until it is fixed: %v", refused))
}

func (s *Service) ended(daemon Daemon, code int) error {
	s.remove(daemon)

	return fmt.Errorf("antlerd exited with code %d and will be restarted", code)
}

// start retries until antlerd starts, because containerd may be starting or restarting.
func (s *Service) start(ctx context.Context) (Daemon, error) {
	ticker := time.NewTicker(s.RetryInterval)
	defer ticker.Stop()

	for {
		daemon, err := s.Node.Start(ctx)
		if err == nil {
			return daemon, nil
		}

		if ctx.Err() != nil {
			return nil, fmt.Errorf("the service was stopped before antlerd started: %w", err)
		}

		s.Logger.Warn("cannot start antlerd yet; retrying", zap.Error(err))

		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("the service was stopped before antlerd started: %w", err)
		case <-ticker.C:
		}
	}
}

// stopPrevious applies stop to an antlerd left by an earlier run of the service, if this run has started none.
func (s *Service) stopEarlier(ctx context.Context) error {
	daemon, err := s.Node.Running(ctx)
	if err != nil || daemon == nil {
		return err
	}

	return s.stop(ctx, daemon)
}

// stop terminates antlerd if the host is shutting down, and waits until it exits or ctx is done. Otherwise Talos is
// about to restart the service, for a new configuration or at the operator's request. antlerd then keeps running until
// it is replaced, so the node is not without it during the restart.
func (s *Service) stop(ctx context.Context, daemon Daemon) error {
	asking, answered := context.WithTimeout(ctx, s.AskTime)
	defer answered()

	if !s.GoesDown(asking) {
		s.Logger.Info("leaving antlerd running until this service restarts and replaces it")

		return daemon.Leave()
	}

	err := daemon.Signal(ctx, syscall.SIGTERM)
	if err != nil {
		s.Logger.Warn("failed to signal antlerd for the host shutdown", zap.Error(err))
	}

	select {
	case <-daemon.Exited():
		s.remove(daemon)

		return nil
	case <-ctx.Done():
		// Killing antlerd would leave mfsmaster and its mounts unsupervised.
		return errors.Join(fmt.Errorf("antlerd has not exited after %s and is still shutting down: "+
			"the node cannot unmount all file systems until it exits", s.StopTime), daemon.Leave())
	}
}

func (s *Service) remove(daemon Daemon) {
	ctx, cancel := context.WithTimeout(context.Background(), s.RemoveTime)
	defer cancel()

	err := daemon.Remove(ctx)
	if err != nil {
		s.Logger.Warn("failed to remove antlerd's container; the next start will retry", zap.Error(err))
	}
}
