package metadata

import (
	"context"
	"syscall"

	"github.com/cosi-project/runtime/pkg/controller"
	"go.uber.org/zap"

	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/wait"
)

// FailureController kills mfsmaster as soon as the kernel detects an error on the replica's file system. The file
// system then accepts no more writes, but mfsmaster does not check and would keep acknowledging changes.
// MasterController, which also polls the file system, handles everything after the kill.
type FailureController struct {
	Killer Killer
	Events events.Emitter
	// Watch watches the file system at path for errors. It is ext4.Watch, except in tests.
	Watch func(ctx context.Context, path string) (<-chan struct{}, error)
}

// Name implements controller.Controller.
func (*FailureController) Name() string { return "metadata.FailureController" }

// Inputs implements controller.Controller.
func (*FailureController) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.MasterStatusType, resources.MasterStatusID)}
}

// Outputs implements controller.Controller.
func (*FailureController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *FailureController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	var w *watch
	defer func() { w.stop() }()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.errors():
			// The kernel reports the error once, and the file system is not served again until it is repaired.
			w.failed = nil

			c.kill(ctx, w.epoch, logger)
		case <-r.EventCh():
		}

		status, err := resources.Spec[*resources.MasterStatus](ctx, r, resources.MasterStatusID)
		if err != nil {
			return err
		}

		switch mounted := status != nil && status.Mounted; {
		case mounted && w == nil:
			w = c.startWatch(ctx, status.Epoch, logger)
		case !mounted:
			w.stop()
			w = nil
		}

		r.ResetRestartBackoff()
	}
}

// kill kills mfsmaster, which can no longer write its changelog. It retries until it succeeds or ctx is done.
func (c *FailureController) kill(ctx context.Context, epoch uint64, logger *zap.Logger) {
	for ctx.Err() == nil {
		err := c.Killer.Kill(ctx, Container, syscall.SIGKILL)
		if err == nil {
			c.Events.Emit(events.MetadataMasterKilled, epoch, "killed mfsmaster: the kernel detected an error on the replica's file system")

			return
		}

		logger.Warn("failed to kill mfsmaster after an error on the replica's file system", zap.Error(err))

		_ = wait.Sleep(ctx, killPoll)
	}
}

// watch is an error watch on the mounted file system. A nil *watch means that it is not mounted.
type watch struct {
	failed <-chan struct{}
	cancel context.CancelFunc
	epoch  uint64
}

func (c *FailureController) startWatch(ctx context.Context, epoch uint64, logger *zap.Logger) *watch {
	ctx, cancel := context.WithCancel(ctx)

	failed, err := c.Watch(ctx, constants.MetadataPath)
	if err != nil {
		logger.Warn("failed to watch the replica's file system; errors will be detected up to a second late", zap.Error(err))
	}

	return &watch{failed, cancel, epoch}
}

func (w *watch) errors() <-chan struct{} {
	if w == nil {
		return nil
	}

	return w.failed
}

func (w *watch) stop() {
	if w != nil {
		w.cancel()
	}
}
