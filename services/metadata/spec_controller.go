package metadata

import (
	"context"
	"fmt"
	"slices"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/resources"
)

// SpecController decides whether mfsmaster should run on this node.
type SpecController struct{}

// Name implements controller.Controller.
func (*SpecController) Name() string { return "metadata.SpecController" }

// Inputs implements controller.Controller.
func (*SpecController) Inputs() []controller.Input {
	return []controller.Input{
		safe.Input[*resources.AuthorityStatus](controller.InputWeak),
		safe.Input[*resources.ReplicaStatus](controller.InputWeak),
		resources.Input(resources.NodeConfigType, resources.NodeConfigID),
	}
}

// Outputs implements controller.Controller.
func (*SpecController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.MasterSpecType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (*SpecController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		}

		authority, err := resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
		if err != nil {
			return err
		}

		replica, err := resources.Spec[*resources.ReplicaStatus](ctx, r, resources.ReplicaStatusID)
		if err != nil {
			return err
		}

		cfg, err := resources.Spec[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
		if err != nil {
			return err
		}

		if authority == nil || replica == nil || cfg == nil {
			continue
		}

		before, err := resources.Spec[*resources.MasterSpec](ctx, r, resources.MasterSpecID)
		if err != nil {
			return err
		}

		wanted, decided := wantedMaster(authority, replica, before)
		if !decided {
			continue
		}

		wanted.Chunkservers = expectedChunkservers(authority, cfg.Cluster.Storage.Copies)

		err = safe.WriterModify(ctx, r, resources.NewMasterSpec(), func(spec *resources.MasterSpec) error {
			*spec.TypedSpec() = wanted

			return nil
		})
		if err != nil {
			return fmt.Errorf("write master spec: %w", err)
		}

		r.ResetRestartBackoff()
	}
}

// expectedChunkservers returns how many chunkservers should be connected before clients write: one per copy, but no
// more than there are live chunkserver nodes.
func expectedChunkservers(authority *resources.AuthorityStatusSpec, copies int) int {
	alive := 0

	for _, m := range authority.Members {
		if m.Alive && slices.Contains(m.Roles, string(config.RoleChunkserver)) {
			alive++
		}
	}

	return min(alive, copies)
}

// wantedMaster decides the MasterSpec. A switchover stops the master cleanly; any other loss of the right to serve
// kills it. before is the previous decision, or nil after antlerd starts. It returns false while too little is known
// to decide, which leaves a running master alone.
func wantedMaster(authority *resources.AuthorityStatusSpec, replica *resources.ReplicaStatusSpec, before *resources.MasterSpecSpec) (resources.MasterSpecSpec, bool) {
	spec := resources.MasterSpecSpec{
		Epoch:          authority.Epoch,
		Paused:         authority.Paused,
		Device:         replica.Device,
		MinMetaVersion: authority.MetaVersion,
		MetadataID:     authority.MetadataID,
		Forced:         authority.LastForced().Epoch,
		Stop:           resources.StopKill,
	}

	switch {
	// A running master may still have a lease from the previous antlerd process.
	case authority.Starting:
		return spec, false
	case !authority.IsHolder || !authority.Entitled():
		return spec, true
	case authority.HandingOver():
		spec.Stop = resources.StopClean

		return spec, true
	}

	spec.Format = !authority.Formatted
	running := before != nil && before.Run && before.Epoch == authority.Epoch

	switch {
	// The kernel has not reported the replica's state yet, or its role has not been attributed to this epoch. This
	// happens briefly after antlerd starts, when an earlier master may still be serving.
	case replica.Phase == resources.ReplicaPhaseUnknown,
		!running && replica.Usable() && !replica.ReadyFor(authority.Epoch):
		return spec, false
	}

	spec.Run = replica.Usable() && (running || replica.ReadyFor(authority.Epoch))

	return spec, true
}
