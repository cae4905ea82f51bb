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

// metaloggerInterval is how often it is looked how far the metalogger is. A master makes a
// change each half minute, if nobody else does.
const metaloggerInterval = 10 * time.Second

// MetaloggerStatusController reports how far the metadata goes that this node's metalogger
// holds: nobody waits for metaloggers, and one that lags is noticed only when it is needed.
type MetaloggerStatusController struct {
	// DataPath is the metalogger's own directory on the host; see files.LoggedPath.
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
			return fmt.Errorf("look how far the metalogger is: %w", err)
		}

		err = safe.WriterModify(ctx, r, resources.NewMetaloggerStatus(), func(res *resources.MetaloggerStatus) error {
			*res.TypedSpec() = resources.MetaloggerStatusSpec{MetaVersion: version, LastChange: last}

			return nil
		})
		if err != nil {
			return fmt.Errorf("report the metalogger: %w", err)
		}

		r.ResetRestartBackoff()
	}
}
