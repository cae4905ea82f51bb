package volume

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
)

// Purger is the part of Store that PurgeController uses.
type Purger interface {
	Prepare(ctx context.Context) error
	Purge(ctx context.Context, resume bool) (PurgeResult, error)
}

// PurgeInterval is the interval between Purge passes. A deleted volume is purged expiryPasses passes (an hour) after
// it expires.
const PurgeInterval = 10 * time.Minute

// purgeRetry is the delay before retrying a failed Prepare or resuming an unfinished removal. It also keeps a large
// removal from monopolizing the master.
const purgeRetry = 2 * time.Second

// PurgeController prepares MooseFS for volumes and purges expired volumes from the archive. It acts only on the active
// node.
type PurgeController struct {
	Store  Purger
	Events events.Emitter
	// Discarded starts a removal without waiting for the next pass.
	Discarded <-chan struct{}
}

// Name implements controller.Controller.
func (*PurgeController) Name() string { return "volume.PurgeController" }

// Inputs implements controller.Controller.
func (*PurgeController) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.MasterStatusType, resources.MasterStatusID)}
}

// Outputs implements controller.Controller.
func (*PurgeController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *PurgeController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	// A pass is due immediately when the local master becomes active, but not on other changes of its status.
	timer := time.NewTimer(0)
	defer timer.Stop()

	serving, due, more := false, false, false

	var lastExpiry time.Time

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			due = true
		case <-c.Discarded:
			// Frequent removals must neither hasten nor starve the passes that expire volumes.
			due, more = true, time.Since(lastExpiry) < PurgeInterval
		case <-r.EventCh():
		}

		master, err := resources.ServingMaster(ctx, r)
		if err != nil {
			return err
		}

		now := master != nil && master.Answering
		due = due || now && !serving
		serving = now

		if !serving || !due {
			continue
		}

		due = false

		if !more {
			lastExpiry = time.Now()
		}

		var wait time.Duration

		wait, more = c.pass(ctx, master.Epoch, more, logger)
		timer.Reset(wait)
		r.ResetRestartBackoff()
	}
}

// pass runs one pass. It returns the delay until the next pass and whether entries remain to be removed. more is the
// latter result of the previous pass.
func (c *PurgeController) pass(ctx context.Context, epoch uint64, more bool, logger *zap.Logger) (time.Duration, bool) {
	if err := c.Store.Prepare(ctx); err != nil {
		// MooseFS is probably not mounted yet. Retrying is harmless.
		logger.Debug("volumes are not ready", zap.Error(err))

		return purgeRetry, more
	}

	purged, err := c.Store.Purge(ctx, more)
	for _, id := range purged.Volumes {
		name, _, _ := strings.Cut(id, "@")
		c.Events.Emit(events.VolumeExpired, epoch, fmt.Sprintf("deleted volume %s expired and was purged", name))
		logger.Info("deleted volume purged", zap.String("archive", id))
	}

	if err != nil {
		logger.Warn("purge of deleted volumes failed", zap.Error(err))

		return PurgeInterval, false
	}

	if purged.More {
		return purgeRetry, true
	}

	return PurgeInterval, false
}
