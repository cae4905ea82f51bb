package raftengine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/raftengine/replica"
)

// versionInterval is how often the replica's version is published.
const versionInterval = 2 * time.Second

// diskInconsistent is the disk state of a replica that is catching up, as with DRBD.
const diskInconsistent = "Inconsistent"

// StatusController publishes ReplicaStatus.
type StatusController struct {
	Engine *Engine
	// Backing is the configured directory or device.
	Backing string
	// AwaitRestore is the configuration key metadata.awaitRestore.
	AwaitRestore bool
	Events       events.Emitter
}

// Name implements controller.Controller.
func (*StatusController) Name() string { return "raftengine.StatusController" }

// Inputs implements controller.Controller.
func (*StatusController) Inputs() []controller.Input {
	return []controller.Input{
		resources.Input(resources.AuthorityStatusType, resources.AuthorityStatusID),
		resources.Input(resources.MasterStatusType, resources.MasterStatusID),
	}
}

// Outputs implements controller.Controller.
func (*StatusController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ReplicaStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *StatusController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	ticker := time.NewTicker(versionInterval)
	defer ticker.Stop()

	for {
		var (
			in      = observation{awaitRestore: c.AwaitRestore}
			applied <-chan struct{}
		)

		open, reopened, err := c.Engine.watch()
		if in.err = err; err == nil {
			in.applied, applied = open.State()
		}

		if err := c.publish(ctx, r, in); err != nil {
			return err
		}

		r.ResetRestartBackoff()

		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-ticker.C:
		case <-reopened:
		case <-applied:
		}
	}
}

func (c *StatusController) publish(ctx context.Context, r controller.Runtime, in observation) error {
	authority, err := resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
	if err != nil || authority == nil {
		return err
	}

	if in.authority = *authority; in.err == nil && authority.ConsentID == "" {
		in.leftover = replica.HasMetadata(c.Engine.Dir)
	}

	master, err := resources.Spec[*resources.MasterStatus](ctx, r, resources.MasterStatusID)
	if err != nil {
		return err
	}

	in.unmounted = master != nil && !master.Mounted

	var before resources.ReplicaStatusSpec

	status := in.status()
	status.Backing, status.Device = c.Backing, c.Backing

	err = safe.WriterModify(ctx, r, resources.NewReplicaStatus(), func(res *resources.ReplicaStatus) error {
		before, *res.TypedSpec() = *res.TypedSpec(), status

		return nil
	})
	if err != nil {
		return fmt.Errorf("write replica status: %w", err)
	}

	switch {
	case status.Epoch != 0 && status.Epoch != before.Epoch:
		c.Events.Emit(events.ReplicationPromoted, authority.Epoch, "this replica has applied the log up to its grant")
	case before.Epoch != 0 && status.Role == resources.RoleSecondary:
		c.Events.Emit(events.ReplicationDemoted, authority.Epoch, "this replica is no longer primary")
	case status.Phase == resources.ReplicaPhaseDown && before.Phase == resources.ReplicaPhaseUp:
		c.Events.Emit(events.ReplicationIOError, authority.Epoch, status.Error)
	}

	return nil
}

// observation is everything that the status depends on.
type observation struct {
	authority resources.AuthorityStatusSpec
	// err is why the replica cannot be used. Otherwise applied is its state.
	err     error
	applied fsm.State
	// leftover is true if the directory has metadata although the cluster is not formed yet.
	leftover     bool
	awaitRestore bool
	// unmounted is true if mfsmaster is known not to use the replica.
	unmounted bool
}

func (in observation) status() resources.ReplicaStatusSpec {
	a := in.authority
	status := resources.ReplicaStatusSpec{Role: resources.RoleSecondary, SyncPercent: 100, MetaVersion: in.applied.Log.Next}

	if status.Phase, status.Error = in.phase(); status.Error != "" && a.IsHolder {
		status.FailedEpoch = a.Epoch
	}

	if status.Phase != resources.ReplicaPhaseUp {
		return status
	}

	status.Disk = resources.DiskUpToDate

	if a.HaveQuorum {
		status.Connection = resources.ConnectionConnected
	}

	switch {
	// A node that shuts down releases its epoch only after the demotion.
	case a.IsHolder && a.Leaving && in.unmounted:
	case a.IsHolder && in.applied.Epoch == a.Epoch:
		status.Role, status.Epoch = resources.RolePrimary, a.Epoch
	// Without an epoch, mfsmaster is neither started nor stopped.
	case a.IsHolder:
		status.Role = resources.RolePrimary
	case a.Formatted && in.applied.Log.Next < max(a.MetaVersion, 1):
		status.Disk = diskInconsistent
	}

	return status
}

func (in observation) phase() (resources.ReplicaPhase, string) {
	a := in.authority
	pending := errors.Is(in.err, errNotOpen) || errors.Is(in.err, replica.ErrClosed)

	switch {
	case errors.Is(in.err, ErrNoDisk):
		return resources.ReplicaPhaseMissing, in.err.Error()
	case in.err != nil && !pending, !a.Voting && a.Error != "":
		return resources.ReplicaPhaseDown, cmp.Or(a.Error, fmt.Sprint(in.err))
	// While antlerd restarts, a master of the previous run may still be serving.
	case pending, !a.Voting, a.Starting:
		return resources.ReplicaPhaseUnknown, ""
	case a.ConsentID != "":
		return resources.ReplicaPhaseUp, ""
	case in.leftover && !in.awaitRestore:
		return resources.ReplicaPhaseRefused, "the directory holds the metadata of an earlier quorum: " +
			"set metadata.awaitRestore on all nodes, then see \"antlerctl metadata sources\" and docs/runbooks/restore.md"
	}

	return resources.ReplicaPhaseBlank, ""
}
