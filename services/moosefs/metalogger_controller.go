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

// MetaloggerController runs mfsmetalogger on nodes with the metalogger role. mfsmetalogger exits if it cannot reach a
// master at startup, and is restarted until it can.
type MetaloggerController struct {
	// DataPath is the metalogger's directory on the host; see files.MetaloggerPath.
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

		err = ensureMFSDirectory(path)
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

// directory returns the metalogger's data directory. It returns "" before the cluster is bootstrapped, and while there
// is no quorum: the operator may have forced a failover in the meantime, and in the wrong directory the metalogger
// would delete the files it finds.
func (c *MetaloggerController) directory(record *resources.AuthorityStatusSpec) string {
	if record == nil || record.ConsentID == "" || !record.HaveQuorum {
		return ""
	}

	return files.MetaloggerPath(c.DataPath, record.LastForced().Epoch)
}
