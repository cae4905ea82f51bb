package metadata

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
	"antler/services/mfs/follower"
)

// FollowerStatusInterval is how often the follower's state is published.
const FollowerStatusInterval = 2 * time.Second

// loadTimeStep is the precision of the published load time, which would otherwise change with every check.
const loadTimeStep = 100 * time.Millisecond

// FollowerStatusController publishes the state of the follower that MasterController keeps.
type FollowerStatusController struct {
	Status   func() follower.Status
	Interval time.Duration
}

// Name implements controller.Controller.
func (*FollowerStatusController) Name() string { return "metadata.FollowerStatusController" }

// Inputs implements controller.Controller. The master's status is only a trigger, so that a promotion shows at once.
func (*FollowerStatusController) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.MasterStatusType, resources.MasterStatusID)}
}

// Outputs implements controller.Controller.
func (*FollowerStatusController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.FollowerStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *FollowerStatusController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	ticker := time.NewTicker(c.Interval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-ticker.C:
		}

		err := safe.WriterModify(ctx, r, resources.NewFollowerStatus(), func(res *resources.FollowerStatus) error {
			*res.TypedSpec() = followerStatus(c.Status())

			return nil
		})
		if err != nil {
			return fmt.Errorf("write follower status: %w", err)
		}

		r.ResetRestartBackoff()
	}
}

func followerStatus(s follower.Status) resources.FollowerStatusSpec {
	spec := resources.FollowerStatusSpec{MetaVersion: s.Version, Lag: s.Lag, LoadTime: s.LoadTime.Round(loadTimeStep), Error: s.Error}

	switch {
	case s.Ready:
		spec.Phase = resources.FollowerPhaseReady
	case s.Run != "":
		spec.Phase = resources.FollowerPhaseLoading
	case s.Error != "":
		spec.Phase = resources.FollowerPhaseWaiting
	}

	return spec
}
