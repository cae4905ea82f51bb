package moosefs

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/resources"
)

// VolumeMountController runs an mfsmount container for each VolumeMountSpec. Like the node-wide mount, a running one
// is never restarted for a changed setting.
type VolumeMountController struct {
	// Dir holds the mount points: constants.VolumeMountDir.
	Dir string
}

// Name implements controller.Controller.
func (*VolumeMountController) Name() string { return "moosefs.VolumeMountController" }

// Inputs implements controller.Controller.
func (*VolumeMountController) Inputs() []controller.Input {
	return []controller.Input{
		nodeConfigInput(),
		{Namespace: resources.Namespace, Type: resources.VolumeMountSpecType, Kind: controller.InputWeak},
	}
}

// Outputs implements controller.Controller.
func (*VolumeMountController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ContainerSpecType, Kind: controller.OutputShared}}
}

// Run implements controller.Controller.
func (c *VolumeMountController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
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

		r.StartTrackingOutputs()

		err = c.write(ctx, r, cfg.TypedSpec().Config)
		if err != nil {
			return err
		}

		err = safe.CleanupOutputs[*resources.ContainerSpec](ctx, r)
		if err != nil {
			return fmt.Errorf("remove unused volume mount containers: %w", err)
		}

		r.ResetRestartBackoff()
	}
}

func (c *VolumeMountController) write(ctx context.Context, r controller.Runtime, cfg *config.Config) error {
	mounts, err := safe.ReaderListAll[*resources.VolumeMountSpec](ctx, r)
	if err != nil {
		return fmt.Errorf("list volume mounts: %w", err)
	}

	for mount := range mounts.All() {
		id := mount.Metadata().ID()

		spec, err := volumeMountSpec(cfg, volumeMountPath(c.Dir, id), *mount.TypedSpec())
		if err != nil {
			return err
		}

		err = writeContainer(ctx, r, VolumeMountContainer(id), spec)
		if err != nil {
			return err
		}
	}

	return nil
}

// VolumeMountContainer returns the name of the container that mounts the volume with this ID.
func VolumeMountContainer(id string) string { return "mfsvolume-" + id }

// volumeMountPath returns the volume's mount point below dir.
func volumeMountPath(dir, id string) string { return filepath.Join(dir, id) }
