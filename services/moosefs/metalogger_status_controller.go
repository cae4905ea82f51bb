package moosefs

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/mfs/files"
)

// metaloggerInterval is how often the metalogger's progress is read. Even an idle master logs a change every 30 s.
const metaloggerInterval = 10 * time.Second

// MetaloggerStatusController reports the metadata version that this node's metalogger has reached. The master does not
// wait for metaloggers, so a lagging one would otherwise go unnoticed until it is needed.
type MetaloggerStatusController struct {
	// DataPath is the metalogger's directory on the host; see files.MetaloggerPath.
	DataPath string
}

// Name implements controller.Controller.
func (*MetaloggerStatusController) Name() string { return "moosefs.MetaloggerStatusController" }

// Inputs implements controller.Controller.
func (*MetaloggerStatusController) Inputs() []controller.Input {
	return []controller.Input{nodeConfigInput()}
}

// Outputs implements controller.Controller.
func (*MetaloggerStatusController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.MetaloggerStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *MetaloggerStatusController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	ticker := time.NewTicker(metaloggerInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-ticker.C:
		}

		cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
		if err != nil {
			return fmt.Errorf("read configuration: %w", err)
		}

		if !cfg.TypedSpec().Self().Has(config.RoleMetalogger) {
			continue
		}

		version, last, err := files.MetaloggerProgress(files.MetaloggerPath(c.DataPath, 0))
		if err != nil {
			return fmt.Errorf("read metalogger progress: %w", err)
		}

		err = safe.WriterModify(ctx, r, resources.NewMetaloggerStatus(), func(res *resources.MetaloggerStatus) error {
			*res.TypedSpec() = resources.MetaloggerStatusSpec{MetaVersion: version, LastChange: last}

			return nil
		})
		if err != nil {
			return fmt.Errorf("write metalogger status: %w", err)
		}

		r.ResetRestartBackoff()
	}
}
