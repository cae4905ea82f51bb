package talos

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// Node starts antlerd on the node.
type Node interface {
	// Start starts antlerd, and ends one that is there before.
	Start(ctx context.Context) (Daemon, error)
	// Running returns the antlerd that is there, nil for none.
	Running(ctx context.Context) (Daemon, error)
}

// Daemon is an antlerd that runs, or ran.
type Daemon interface {
	// Exited gets the exit code once.
	Exited() <-chan int
	// Signal the process; one that is gone is no error.
	Signal(ctx context.Context, signal syscall.Signal) error
	// Remove what is left of it, and follow it no longer.
	Remove(ctx context.Context) error
	// Leave it as it is, and follow it no longer.
	Leave() error
}

// ErrUnconfigured is what is wrong with a node that has no configuration at all.
var ErrUnconfigured = errors.New("this node has no ExtensionServiceConfig called antler: patch its machine configuration with the " +
	"NODE.talos-service.yaml that `antlerctl gen config --talos` made for it; if antlerd doesn't take it, `talosctl service ext-antler restart`")

// Service is what Talos runs.
type Service struct {
	Node   Node
	Logger *zap.Logger
	// Judge returns what is wrong with the node's configuration.
	Judge func(ctx context.Context) error
	// GoesDown is asked when the service is told to stop: whether the whole node
	// goes down, and antlerd knows. If not, antlerd runs on.
	GoesDown func(ctx context.Context) bool
	// AskTime is for GoesDown. StopTime, of which AskTime is part, is what antlerd
	// gets on a node that goes down to hand over what it serves and to end;
	// RemoveTime is for what is left of it then.
	AskTime, StopTime, RemoveTime time.Duration
	// RetryInterval is the pause between attempts to start antlerd while the
	// node's containerd isn't there.
	RetryInterval time.Duration
	// JudgeInterval is how often a configuration is judged anew that was refused, while an
	// antlerd from before goes on. SecondThoughts is the pause before the service ends where
	// there is none: Talos starts it again, and the outcome is the same until somebody mends it.
	JudgeInterval, SecondThoughts time.Duration
}

// Intervals of a service. What it does when it is told to stop has times of its own.
const (
	RetryInterval = time.Second
	JudgeInterval = time.Minute
)

// Run starts antlerd, in place of one that is there before, and returns when it has
// ended, or when ctx has. The error says that it ended without being told to.
func (s *Service) Run(ctx context.Context) error {
	// Talos counts from when it told the service to stop, whatever is under way then.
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

// outliving returns a context that ends d after ctx has.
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

// refuse a configuration, which touches nothing of the node. An antlerd that is there goes
// on with the one it has, and the service stays with it, since nobody else would tell it when
// the node goes down. It returns true once the configuration is right.
func (s *Service) refuse(ctx, stopping context.Context, refused error) (mended bool, err error) {
	s.tell(refused)

	daemon, err := s.Node.Running(ctx)
	if err != nil {
		s.Logger.Warn("whether antlerd runs is not known", zap.Error(err))
	}

	if daemon != nil {
		return s.standBy(ctx, stopping, daemon, refused)
	}

	// Talos starts a service with its first document if it has ended in order, and leaves
	// one alone that it starts again and again: that would never see the document.
	if errors.Is(refused, ErrUnconfigured) {
		return false, nil
	}

	wait(ctx, s.SecondThoughts)

	if ctx.Err() != nil {
		return false, s.stopEarlier(stopping)
	}

	return false, refused
}

// standBy an antlerd from before while the configuration is refused.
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

// tell what is wrong, each thing on a line of its own.
func (s *Service) tell(refused error) {
	s.Logger.Warn(fmt.Sprintf("this node stays as it is until that is mended: %v", refused))
}

func (s *Service) ended(daemon Daemon, code int) error {
	s.remove(daemon)

	return fmt.Errorf("antlerd ended with code %d, and is started again", code)
}

// start tries until it succeeds: containerd may be starting, or be restarted.
func (s *Service) start(ctx context.Context) (Daemon, error) {
	ticker := time.NewTicker(s.RetryInterval)
	defer ticker.Stop()

	for {
		daemon, err := s.Node.Start(ctx)
		if err == nil {
			return daemon, nil
		}

		if ctx.Err() != nil {
			return nil, fmt.Errorf("told to stop before antlerd was started: %w", err)
		}

		s.Logger.Warn("antlerd can't be started yet", zap.Error(err))

		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("told to stop before antlerd was started: %w", err)
		case <-ticker.C:
		}
	}
}

// stopEarlier is stop where this run of the service has started no antlerd: one from before
// may be there.
func (s *Service) stopEarlier(ctx context.Context) error {
	daemon, err := s.Node.Running(ctx)
	if err != nil || daemon == nil {
		return err
	}

	return s.stop(ctx, daemon)
}

// stop ends antlerd, before ctx does, where the whole node goes down. Elsewhere Talos starts
// the service again in a moment, with another configuration or because somebody asked for it:
// then antlerd is replaced, and the node is not without it for as long as Talos takes.
func (s *Service) stop(ctx context.Context, daemon Daemon) error {
	asking, answered := context.WithTimeout(ctx, s.AskTime)
	defer answered()

	if !s.GoesDown(asking) {
		s.Logger.Info("antlerd runs on, until this service starts again and replaces it")

		return daemon.Leave()
	}

	err := daemon.Signal(ctx, syscall.SIGTERM)
	if err != nil {
		s.Logger.Warn("tell antlerd that the node goes down", zap.Error(err))
	}

	select {
	case <-daemon.Exited():
		s.remove(daemon)

		return nil
	case <-ctx.Done():
		// Killed it would leave a master and its mounts for which nobody cares.
		return errors.Join(fmt.Errorf("antlerd has not ended after %s, and goes on with it: "+
			"the node can't unmount everything until it has", s.StopTime), daemon.Leave())
	}
}

func (s *Service) remove(daemon Daemon) {
	ctx, cancel := context.WithTimeout(context.Background(), s.RemoveTime)
	defer cancel()

	err := daemon.Remove(ctx)
	if err != nil {
		s.Logger.Warn("remove antlerd's container: the next start will", zap.Error(err))
	}
}
