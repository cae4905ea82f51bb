package volume

import (
	"context"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"go.uber.org/zap"

	"antler/api/resources"
)

const (
	// scheduleDelay lets clients and chunkservers reconnect to a new master before a snapshot pauses them. It is also
	// the first delay after a failure.
	scheduleDelay = 10 * time.Second
	// maxScheduleWait bounds the effect of a clock step, and the delay after failures.
	maxScheduleWait = 15 * time.Minute
)

// ScheduleController runs the snapshot schedules on the active node. Without schedules it sets no timer.
type ScheduleController struct{ Store *Store }

// Name implements controller.Controller.
func (*ScheduleController) Name() string { return "volume.ScheduleController" }

// Inputs implements controller.Controller.
func (*ScheduleController) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.MasterStatusType, resources.MasterStatusID)}
}

// Outputs implements controller.Controller.
func (*ScheduleController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *ScheduleController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	var (
		due     <-chan time.Time
		epoch   uint64 // 0 while this node is not active
		backoff time.Duration
	)

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.Store.rescheduled:
			due = time.After(0)
		case <-due:
			if epoch != 0 {
				due, backoff = c.pass(ctx, backoff, logger)
			}
		case <-r.EventCh():
			master, err := resources.ServingMaster(ctx, r)

			switch {
			case err != nil:
				return err
			case master == nil || !master.Answering:
				epoch = 0
			case master.Epoch != epoch:
				epoch, due, backoff = master.Epoch, time.After(scheduleDelay), 0
			}

			r.ResetRestartBackoff()
		}
	}
}

// pass runs the schedules. It returns the timer for the next pass, if one is needed, and the new backoff.
func (c *ScheduleController) pass(ctx context.Context, backoff time.Duration, logger *zap.Logger) (<-chan time.Time, time.Duration) {
	next, err := c.Store.RunSchedules(ctx)
	if err == nil && next.IsZero() {
		return nil, 0
	}

	wait := maxScheduleWait
	if !next.IsZero() {
		wait = min(wait, next.Sub(c.Store.opts.Now()))
	}

	if err == nil {
		return time.After(wait), 0
	}

	logger.Warn("snapshot schedules failed", zap.Error(err))

	backoff = min(max(2*backoff, scheduleDelay), maxScheduleWait)

	return time.After(max(scheduleDelay, min(wait, backoff))), backoff
}
