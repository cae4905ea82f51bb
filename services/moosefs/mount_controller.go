package moosefs

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/resources"
)

// MountController mounts MooseFS at ClientPath on nodes with the client role, and at AdminPath on nodes with the
// metadata role. The admin mount may set quotas and storage classes. It also runs on the standby, because creating a
// container during a failover would delay the failover.
type MountController struct {
	// ClientPath and AdminPath are host paths: constants.MountPath and constants.AdminMountPath.
	ClientPath, AdminPath string
}

// Name implements controller.Controller.
func (*MountController) Name() string { return "moosefs.MountController" }

// Inputs implements controller.Controller.
func (*MountController) Inputs() []controller.Input {
	return []controller.Input{nodeConfigInput()}
}

// Outputs implements controller.Controller.
func (*MountController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ContainerSpecType, Kind: controller.OutputShared}}
}

// Run implements controller.Controller.
func (c *MountController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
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

		err = c.reconcileClient(ctx, r, cfg.TypedSpec().Config)
		if err != nil {
			return err
		}

		err = c.reconcileAdmin(ctx, r, cfg.TypedSpec().Config)
		if err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

// reconcileClient maintains the node-wide mount. The mount is never restarted for a changed setting, because
// applications have files open on it.
func (c *MountController) reconcileClient(ctx context.Context, r controller.Runtime, cfg *config.Config) error {
	if !cfg.Self().Has(config.RoleClient) {
		return nil
	}

	spec, err := mountSpec(cfg, c.ClientPath, cfg.Cluster.Password)
	if err != nil {
		return err
	}

	return writeContainer(ctx, r, ClientMountContainer, spec)
}

func (c *MountController) reconcileAdmin(ctx context.Context, r controller.Runtime, cfg *config.Config) error {
	if !cfg.Self().Has(config.RoleMetadata) {
		return nil
	}

	spec, err := mountSpec(cfg, c.AdminPath, cfg.Cluster.AdminPassword)
	if err != nil {
		return err
	}

	// Volume markers are extended attributes. mfsmount would cache them for 30 s, and could return a stale value after
	// another node was active and changed it.
	file := spec.Files[mountConfig]
	file.Content += "mfsxattrcacheto=0\n" + writeCacheOption(adminWriteCache) + "\n"
	spec.Files[mountConfig] = file

	spec.RestartOnChange = true
	// Only antlerd uses this mount, and it retries.
	spec.StopTimeout = 1

	return writeContainer(ctx, r, AdminMountContainer, spec)
}
