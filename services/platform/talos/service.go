package talos

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"go.uber.org/zap"

	"antler/services/host/wait"
)

// Launcher starts antlerd on the node.
type Launcher interface {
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
	Detach() error
}

// ErrUnconfigured means that the node has no configuration.
var ErrUnconfigured = errors.New("this node has no ExtensionServiceConfig called antler: patch its machine configuration with the " +
	"NODE.talos-service.yaml that `antlerctl gen config --talos` generated for it; if antlerd does not pick it up, run `talosctl service ext-antler restart`")

// Service is the extension service that Talos runs.
type Service struct {
	Launcher Launcher
	Logger   *zap.Logger
	// Validate checks the node's configuration.
	Validate func(ctx context.Context) error
	// HostShuttingDown is called when the service is stopped. It reports whether the host is shutting down and antlerd
	// has been notified. If not, antlerd keeps running.
	HostShuttingDown func(ctx context.Context) bool
	// StageTimeout limits HostShuttingDown. StopTimeout, which includes StageTimeout, is how long antlerd has to hand
	// over and exit during a host shutdown. RemoveTimeout limits the removal of its container afterwards.
	StageTimeout, StopTimeout, RemoveTimeout time.Duration
	// RetryInterval is the time between attempts to start antlerd while containerd is unavailable.
	RetryInterval time.Duration
	// ValidateInterval is how often a rejected configuration is validated again while the previous antlerd keeps
	// running. If there is no previous antlerd, the service exits after ConfigErrorExitDelay: Talos restarts it, and
	// the result is the same until the operator fixes the configuration.
	ValidateInterval, ConfigErrorExitDelay time.Duration
}

// Intervals of the service in production. The shutdown timeouts are in timeouts.go.
const (
	RetryInterval    = time.Second
	ValidateInterval = time.Minute
)

// Run starts antlerd, replacing any previous one, and returns when antlerd exits or ctx is done. It returns an error
// if antlerd exits unexpectedly.
func (s *Service) Run(ctx context.Context) error {
	// Talos's stop timeout starts when it signals the service, whatever the service is doing then.
	stopping, cancel := withGracePeriod(ctx, s.StopTimeout)
	defer cancel()

	configErr := s.Validate(ctx)
	if configErr != nil {
		valid, err := s.handleInvalidConfig(ctx, stopping, configErr)
		if !valid {
			return err
		}
	}

	daemon, err := s.start(ctx)
	if err != nil {
		return errors.Join(err, s.stopPrevious(stopping))
	}

	select {
	case code := <-daemon.Exited():
		return s.handleExit(daemon, code)
	case <-ctx.Done():
		return s.stop(stopping, daemon)
	}
}

// withGracePeriod returns a context that is canceled d after ctx is done.
func withGracePeriod(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		_ = wait.Sleep(out, d)
		cancel()
	})

	return out, func() {
		stop()
		cancel()
	}
}

// handleInvalidConfig reports a rejected configuration without changing the node. A running antlerd keeps its current
// configuration, and the service stays up because nothing else would notify that antlerd of a host shutdown. It
// returns true once the configuration is valid.
func (s *Service) handleInvalidConfig(ctx, stopping context.Context, configErr error) (valid bool, err error) {
	s.logRejection(configErr)

	daemon, err := s.Launcher.Running(ctx)
	if err != nil {
		s.Logger.Warn("cannot determine whether antlerd is running", zap.Error(err))
	}

	if daemon != nil {
		return s.awaitValidConfig(ctx, stopping, daemon, configErr)
	}

	// When the first configuration document arrives, Talos starts a service that has exited cleanly. It does not touch
	// a service in a restart loop, which would therefore never see the document.
	if errors.Is(configErr, ErrUnconfigured) {
		return false, nil
	}

	_ = wait.Sleep(ctx, s.ConfigErrorExitDelay)

	if ctx.Err() != nil {
		return false, s.stopPrevious(stopping)
	}

	return false, configErr
}

// awaitValidConfig follows the previous antlerd while the configuration is rejected.
func (s *Service) awaitValidConfig(ctx, stopping context.Context, daemon Daemon, configErr error) (valid bool, err error) {
	ticker := time.NewTicker(s.ValidateInterval)
	defer ticker.Stop()

	for {
		select {
		case code := <-daemon.Exited():
			return false, s.handleExit(daemon, code)
		case <-ctx.Done():
			return false, s.stop(stopping, daemon)
		case <-ticker.C:
		}

		latestErr := s.Validate(ctx)
		if latestErr == nil {
			err = daemon.Detach()

			return err == nil, err
		}

		if latestErr.Error() != configErr.Error() {
			s.logRejection(latestErr)
			configErr = latestErr
		}
	}
}

// logRejection logs the configuration errors, one per line.
func (s *Service) logRejection(configErr error) {
	s.Logger.Warn(fmt.Sprintf("the configuration is rejected; this node is left unchanged until it is fixed: %v", configErr))
}

func (s *Service) handleExit(daemon Daemon, code int) error {
	s.remove(daemon)

	return fmt.Errorf("antlerd exited with code %d and will be restarted", code)
}

// start retries until antlerd starts, because containerd may be starting or restarting.
func (s *Service) start(ctx context.Context) (Daemon, error) {
	ticker := time.NewTicker(s.RetryInterval)
	defer ticker.Stop()

	for {
		daemon, err := s.Launcher.Start(ctx)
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
func (s *Service) stopPrevious(ctx context.Context) error {
	daemon, err := s.Launcher.Running(ctx)
	if err != nil || daemon == nil {
		return err
	}

	return s.stop(ctx, daemon)
}

// stop terminates antlerd if the host is shutting down, and waits until it exits or ctx is done. Otherwise Talos is
// about to restart the service, for a new configuration or at the operator's request. antlerd then keeps running until
// it is replaced, so the node is not without it during the restart.
func (s *Service) stop(ctx context.Context, daemon Daemon) error {
	stageCtx, cancel := context.WithTimeout(ctx, s.StageTimeout)
	defer cancel()

	if !s.HostShuttingDown(stageCtx) {
		s.Logger.Info("leaving antlerd running until this service restarts and replaces it")

		return daemon.Detach()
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
			"the node cannot unmount all file systems until it exits", s.StopTimeout), daemon.Detach())
	}
}

func (s *Service) remove(daemon Daemon) {
	ctx, cancel := context.WithTimeout(context.Background(), s.RemoveTimeout)
	defer cancel()

	err := daemon.Remove(ctx)
	if err != nil {
		s.Logger.Warn("failed to remove antlerd's container; the next start will retry", zap.Error(err))
	}
}
