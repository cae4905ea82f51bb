package address

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/resources"
)

// SpecController decides whether this node should hold the floating address.
type SpecController struct{}

// Name implements controller.Controller.
func (*SpecController) Name() string { return "address.SpecController" }

// Inputs implements controller.Controller.
func (*SpecController) Inputs() []controller.Input {
	return []controller.Input{
		resources.Input(resources.AuthorityStatusType, resources.AuthorityStatusID),
		resources.Input(resources.MasterStatusType, resources.MasterStatusID),
		resources.Input(resources.NodeConfigType, resources.NodeConfigID),
	}
}

// Outputs implements controller.Controller.
func (*SpecController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.AddressSpecType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *SpecController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		}

		if err := c.reconcile(ctx, r); err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

func (c *SpecController) reconcile(ctx context.Context, r controller.Runtime) error {
	cfg, err := resources.Read[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
	if err != nil || cfg == nil {
		return err
	}

	record, err := resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
	if err != nil || record == nil {
		return err
	}

	master, err := resources.Spec[*resources.MasterStatus](ctx, r, resources.MasterStatusID)
	if err != nil {
		return err
	}

	previous, err := resources.Spec[*resources.AddressSpec](ctx, r, resources.AddressSpecID)
	if err != nil {
		return err
	}

	action := decide(*record, master, previous)
	if action == undecided {
		return nil
	}

	err = safe.WriterModify(ctx, r, resources.NewAddressSpec(), func(spec *resources.AddressSpec) error {
		spec.TypedSpec().Hold = action == hold
		spec.TypedSpec().Epoch = record.Epoch
		spec.TypedSpec().Candidate = cfg.TypedSpec().Self().Has(config.RoleMetadata)
		spec.TypedSpec().Addresses = nil

		for _, prefix := range cfg.TypedSpec().Cluster.Floating {
			spec.TypedSpec().Addresses = append(spec.TypedSpec().Addresses, prefix.String())
		}

		return nil
	})
	if err != nil {
		return fmt.Errorf("write floating address spec: %w", err)
	}

	return nil
}

// decision is the action to take on the floating address.
type action int

const (
	// undecided keeps the previous decision, and leaves an address from an earlier antlerd in place.
	undecided action = iota
	hold
	release
)

// decide determines whether this node holds the address. previous is the last decision. It is nil after antlerd has
// started, when an address from an earlier run may still be present.
func decide(record resources.AuthorityStatusSpec, master *resources.MasterStatusSpec, previous *resources.AddressSpecSpec) action {
	if record.Starting {
		return undecided
	}

	if !record.IsHolder || !record.LeaseValid {
		return release
	}

	if master == nil {
		return releaseUnlessStarting(previous)
	}

	held := previous != nil && previous.Hold && previous.Epoch == record.Epoch
	current := master.Epoch == record.Epoch

	switch master.Phase {
	case resources.MasterPhaseServing:
		if current && (master.Answering || held) {
			return hold
		}
	case resources.MasterPhaseSaving:
		// The master serves meanwhile, also after a pause has removed the address.
		if current {
			return hold
		}
	case resources.MasterPhaseRestarting:
		if current && held {
			return hold
		}
	case resources.MasterPhaseStopped:
		// The status is from an earlier epoch, or antlerd has not yet discovered the running master.
		if !current {
			return releaseUnlessStarting(previous)
		}

		return release
	case resources.MasterPhaseStopping, resources.MasterPhaseUnmounting, resources.MasterPhaseFull, resources.MasterPhaseFailed, resources.MasterPhaseFormatting:
		return release
	case resources.MasterPhaseMounting, resources.MasterPhaseRecovering, resources.MasterPhaseStarting:
	}

	return releaseUnlessStarting(previous)
}

// releaseUnlessStarting is the decision for a holder whose master does not answer yet. The address is not added, but
// right after antlerd has started it is not removed either.
func releaseUnlessStarting(previous *resources.AddressSpecSpec) action {
	if previous == nil {
		return undecided
	}

	return release
}
