package metadata

import (
	"context"
	"syscall"

	"github.com/cosi-project/runtime/pkg/controller"
	"go.uber.org/zap"

	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
)

// FailureController kills mfsmaster the moment the kernel finds an error on the replica's
// file system. Nothing is written there any more then, and mfsmaster, which doesn't look, would
// go on acknowledging. What comes after that is the MasterController's, which looks at the disk
// now and then anyway.
type FailureController struct {
	Killer Killer
	Events events.Emitter
	// Watch the file system of a path: ext4.Watch, but in tests.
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
	defer func() { w.end() }()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.told():
			// The kernel says it once, and nothing is served from it until it was repaired.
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
			w = c.begin(ctx, status.Epoch, logger)
		case !mounted:
			w.end()
			w = nil
		}

		r.ResetRestartBackoff()
	}
}

// kill mfsmaster, whose changelog can't be written any more.
func (c *FailureController) kill(ctx context.Context, epoch uint64, logger *zap.Logger) {
	for ctx.Err() == nil {
		err := c.Killer.Kill(ctx, Container, syscall.SIGKILL)
		if err == nil {
			c.Events.Emit(events.MetadataMasterKilled, epoch, "the kernel found an error on the replica's file system: mfsmaster is killed")

			return
		}

		logger.Warn("kill mfsmaster after an error of the replica's file system", zap.Error(err))
		pause(ctx, killPoll)
	}
}

// watch of a mounted file system; nil where there is none.
type watch struct {
	failed <-chan struct{}
	cancel context.CancelFunc
	epoch  uint64
}

func (c *FailureController) begin(ctx context.Context, epoch uint64, logger *zap.Logger) *watch {
	ctx, cancel := context.WithCancel(ctx)

	failed, err := c.Watch(ctx, constants.MetadataPath)
	if err != nil {
		logger.Warn("an error of the replica's file system will be noticed up to a second late", zap.Error(err))
	}

	return &watch{failed, cancel, epoch}
}

func (w *watch) told() <-chan struct{} {
	if w == nil {
		return nil
	}

	return w.failed
}

func (w *watch) end() {
	if w != nil {
		w.cancel()
	}
}
