package replication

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

// SpecController computes the desired state of this node's replica.
type SpecController struct{}

// Name implements controller.Controller.
func (*SpecController) Name() string { return "replication.SpecController" }

// Inputs implements controller.Controller.
func (*SpecController) Inputs() []controller.Input {
	return []controller.Input{
		resources.Input(resources.AuthorityStatusType, resources.AuthorityStatusID),
		resources.Input(resources.NodeConfigType, resources.NodeConfigID),
		resources.Input(resources.ReplicaStatusType, resources.ReplicaStatusID),
		resources.Input(resources.DeviceUseType, resources.DeviceUseID),
	}
}

// Outputs implements controller.Controller.
func (*SpecController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ReplicaSpecType, Kind: controller.OutputExclusive}}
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
	if err != nil || cfg == nil || !cfg.TypedSpec().Self().Has(config.RoleMetadata) {
		return err
	}

	in := specInput{}

	in.use, err = resources.Spec[*resources.DeviceUse](ctx, r, resources.DeviceUseID)
	if err != nil {
		return err
	}

	in.record, err = resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
	if err != nil {
		return err
	}

	in.replica, err = resources.Spec[*resources.ReplicaStatus](ctx, r, resources.ReplicaStatusID)
	if err != nil {
		return err
	}

	in.previous, err = resources.Spec[*resources.ReplicaSpec](ctx, r, resources.ReplicaSpecID)
	if err != nil {
		return err
	}

	wanted := desiredSpec(cfg.TypedSpec().Config, in)

	err = safe.WriterModify(ctx, r, resources.NewReplicaSpec(), func(res *resources.ReplicaSpec) error {
		*res.TypedSpec() = wanted

		return nil
	})
	if err != nil {
		return fmt.Errorf("write replica spec: %w", err)
	}

	return nil
}

// specInput holds the inputs of desiredSpec. A nil field is unknown.
type specInput struct {
	record   *resources.AuthorityStatusSpec
	replica  *resources.ReplicaStatusSpec
	previous *resources.ReplicaSpecSpec
	use      *resources.DeviceUseSpec
}

// desiredSpec computes the spec. It is a pure function.
func desiredSpec(cfg *config.Config, in specInput) resources.ReplicaSpecSpec {
	out := resources.ReplicaSpecSpec{
		Device:      cfg.Node.Replica.Device,
		SelfAddress: cfg.Self().Address.String(),
		InUse:       in.use == nil || in.use.Mounted,
	}

	if peer, ok := in.peer(cfg); ok {
		out.Peer, out.PeerAddress = peer.Name, peer.Address.String()
	}

	// antlerd has just started. Request no role, because the replica may be serving.
	if in.record == nil {
		return out
	}

	out.ConsentID, out.Formatted = in.record.OwnConsent, in.record.Formatted
	out.Away, out.Moves = in.record.Away, in.record.Moves

	// Both come from an operator's decision, which is valid for this epoch only.
	out.Discard = in.record.Discard == in.record.Self && !in.record.IsHolder && in.record.Discard != ""
	out.PeerDiscards = in.record.Discard == out.Peer && in.record.Discard != ""

	if in.record.Starting || in.use == nil {
		if in.previous != nil {
			out.Role, out.Epoch = in.previous.Role, in.previous.Epoch
		}

		return out
	}

	// The lease may return, for the same epoch, during an I/O abort; the abort is completed first. A node that has
	// lost its disk steps down (see the holder controller in services/authority).
	entitled := in.record.IsHolder && in.record.Entitled() && !in.aborted() && !in.diskLost()
	// This also holds during a switchover, because clients keep writing until it ends.
	out.PeerTrusted = entitled && slices.Contains(in.record.UpToDate, out.Peer)
	out.HandsOver = in.record.HandingOver()

	switch {
	case entitled && !in.record.HandingOver():
		out.Role, out.Epoch, out.First = resources.RolePrimary, in.record.Epoch, !in.record.Formatted
		out.Restored = out.First && in.record.MetaVersion > 0
		out.Forced = in.record.LastForced().Epoch == in.record.Epoch
		out.PeerYields = in.steppedDown(out.Peer)
	case in.roleUnknown():
		// Leave the role unchanged.
		out.Epoch = in.record.Epoch
	case in.use.Mounted && in.primary():
		// The replica cannot be demoted until it is unmounted.
		out.Role, out.Epoch = resources.RolePrimary, in.lastEpoch()
	default:
		out.Role, out.Epoch = resources.RoleSecondary, in.record.Epoch
	}

	// Suspended I/O may be aborted once the lease is lost and mfsmaster, which could acknowledge it to a client, has
	// been killed.
	out.Force = !entitled && in.primary() && in.replica.Suspended != "" && !in.use.Alive

	return out
}

// peer returns the other node with a replica. The quorum's record decides, even if the configuration has changed. The
// configuration applies only until there is a record.
func (in specInput) peer(cfg *config.Config) (config.Member, bool) {
	if in.record == nil || len(in.record.Replicas) == 0 {
		return cfg.Peer()
	}

	name := in.record.OtherReplica()
	// A node that is not in the configuration gets the zero address, which drbd.Driver.RenderConfig rejects.
	member, _ := cfg.Cluster.Member(name)
	member.Name = name

	return member, name != ""
}

// steppedDown reports whether the peer held the previous epoch and stepped down cleanly.
func (in specInput) steppedDown(peer string) bool {
	release, found := in.record.GiveUps[peer]

	return found && !release.Failed && release.Epoch+1 == in.record.Epoch
}

func (in specInput) aborted() bool { return in.replica != nil && in.replica.BrokenOff }

func (in specInput) diskLost() bool { return in.replica != nil && in.replica.IOErrors > 0 }

func (in specInput) primary() bool {
	return in.replica != nil && in.replica.Role == resources.RolePrimary
}

// roleUnknown reports whether the kernel has not reported the role yet.
func (in specInput) roleUnknown() bool { return in.replica == nil || in.replica.Role == "" }

// lastEpoch returns the epoch in which this node was primary.
func (in specInput) lastEpoch() uint64 {
	if in.previous != nil && in.previous.Epoch != 0 {
		return in.previous.Epoch
	}

	return in.record.Epoch
}
