package moosefs

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/mfs/files"
)

// MetaloggerController runs mfsmetalogger on nodes with that role. It ends when
// it can't reach a master at its start, and is started again until it does.
type MetaloggerController struct {
	// DataPath is the metalogger's own directory on the host; see files.LoggedPath.
	DataPath string
}

// Name implements controller.Controller.
func (*MetaloggerController) Name() string { return "moosefs.MetaloggerController" }

// Inputs implements controller.Controller.
func (*MetaloggerController) Inputs() []controller.Input {
	return []controller.Input{nodeConfigInput(), resources.Input(resources.AuthorityStatusType, resources.AuthorityStatusID)}
}

// Outputs implements controller.Controller.
func (*MetaloggerController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ContainerSpecType, Kind: controller.OutputShared}}
}

// Run implements controller.Controller.
func (c *MetaloggerController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		}

		cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
		if err != nil {
			return fmt.Errorf("read configuration: %w", err)
		}

		if !cfg.TypedSpec().Self().Has(config.RoleMetalogger) {
			continue
		}

		record, err := resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
		if err != nil {
			return err
		}

		path := c.directory(record)
		if path == "" {
			continue
		}

		spec, err := metaloggerSpec(cfg.TypedSpec().Config, path)
		if err != nil {
			return err
		}

		err = ownedDirectory(path)
		if err != nil {
			return err
		}

		err = writeContainer(ctx, r, MetaloggerContainer, spec)
		if err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

// directory is where the metalogger writes; "" before anybody has served, and while there is no quorum to say what a person has
// decided meanwhile: in the wrong one it would remove what it finds.
func (c *MetaloggerController) directory(record *resources.AuthorityStatusSpec) string {
	if record == nil || record.ConsentID == "" || !record.HaveQuorum {
		return ""
	}

	return files.MetaloggerPath(c.DataPath, record.Forced().Epoch)
}
