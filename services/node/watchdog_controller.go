package node

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
)

// WatchdogController arms the watchdog as soon as it is there: on a board its driver may be
// loaded after antlerd was started. FenceController feeds it.
type WatchdogController struct {
	// Arm may be called again after an error, and then arms what was not armed yet.
	Arm func() error
	// Interval between two tries.
	Interval time.Duration
	// Patience is how many tries a driver gets before the status tells that there is none.
	Patience int
}

// WatchdogInterval and WatchdogPatience are the product's: a minute.
const (
	WatchdogInterval = 3 * time.Second
	WatchdogPatience = 20
)

// Name implements controller.Controller.
func (*WatchdogController) Name() string { return "node.WatchdogController" }

// Inputs implements controller.Controller.
func (*WatchdogController) Inputs() []controller.Input { return nil }

// Outputs implements controller.Controller.
func (*WatchdogController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.WatchdogStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *WatchdogController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	ticker := time.NewTicker(c.Interval)
	defer ticker.Stop()

	for tries := 1; ; tries++ {
		wrong := c.Arm()
		if wrong == nil {
			err := report(ctx, r, "")
			if err != nil {
				return err
			}

			<-ctx.Done()

			return nil
		}

		if tries == c.Patience {
			logger.Warn("this node is not sure to be reset in time where antlerd hangs or is gone", zap.Error(wrong))

			err := report(ctx, r, wrong.Error())
			if err != nil {
				return err
			}
		}

		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

func report(ctx context.Context, w controller.Writer, wrong string) error {
	err := safe.WriterModify(ctx, w, resources.NewWatchdogStatus(), func(status *resources.WatchdogStatus) error {
		status.TypedSpec().Error = wrong

		return nil
	})
	if err != nil {
		return fmt.Errorf("report the watchdog: %w", err)
	}

	return nil
}
