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

// WatchdogController arms the watchdog as soon as the device exists. On a board, the driver may be loaded after
// antlerd has started. FenceController feeds the watchdog.
type WatchdogController struct {
	// Arm arms the watchdog. It must be safe to retry after an error.
	Arm func() error
	// Interval is the time between attempts.
	Interval time.Duration
	// ReportAfter is the number of failed attempts after which the status reports the error. Retries continue.
	ReportAfter int
}

// In production, a missing watchdog is reported after one minute.
const (
	WatchdogInterval    = 3 * time.Second
	WatchdogReportAfter = 20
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

	for attempts := 1; ; attempts++ {
		failure := c.Arm()
		if failure == nil {
			err := reportWatchdog(ctx, r, "")
			if err != nil {
				return err
			}

			<-ctx.Done()

			return nil
		}

		if attempts == c.ReportAfter {
			logger.Warn("no usable watchdog: this node may not be reset in time if antlerd hangs or crashes", zap.Error(failure))

			err := reportWatchdog(ctx, r, failure.Error())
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

func reportWatchdog(ctx context.Context, w controller.Writer, failure string) error {
	err := safe.WriterModify(ctx, w, resources.NewWatchdogStatus(), func(status *resources.WatchdogStatus) error {
		status.TypedSpec().Error = failure

		return nil
	})
	if err != nil {
		return fmt.Errorf("update the watchdog status: %w", err)
	}

	return nil
}
