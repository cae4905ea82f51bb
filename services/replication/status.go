package replication

import (
	"context"
	"fmt"
	"strings"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/replication/drbd"
)

// writeStatus publishes ReplicaStatus.
func (r *reconciler) writeStatus(ctx context.Context, rt controller.Runtime) error {
	status := r.status()

	err := safe.WriterModify(ctx, rt, resources.NewReplicaStatus(), func(res *resources.ReplicaStatus) error {
		*res.TypedSpec() = status

		return nil
	})
	if err != nil {
		return fmt.Errorf("write replica status: %w", err)
	}

	return nil
}

func (r *reconciler) status() resources.ReplicaStatusSpec {
	status := resources.ReplicaStatusSpec{
		Phase:       r.phase(),
		Role:        r.kernel.Role,
		Disk:        r.kernel.Disk,
		Connection:  r.kernel.Connection,
		PeerRole:    r.kernel.PeerRole,
		PeerDisk:    r.kernel.PeerDisk,
		Suspended:   r.kernel.SuspendReason(),
		SyncPercent: 100,
		Epoch:       r.epoch,
		FailedEpoch: r.failedEpoch,
		SplitBrain:  r.kernel.SplitBrain,
		BrokenOff:   r.aborted,
		Sound:       r.verifiedFlag.isSet(),
		Comparing:   strings.HasPrefix(r.kernel.Replication, drbd.VerifyPrefix),
		Compared:    r.verify.passedAt,
		Comparison:  r.verifyStatus(),
		Error:       r.errorText(),
	}

	// The replica is secondary in an epoch before it is promoted, and the kernel reports the primary role too early
	// (see recordProgress). Report no epoch until the role has been reached.
	if r.reachedRole != r.kernel.Role {
		status.Epoch = 0
	}

	if r.spec != nil {
		status.Backing = r.spec.Device
	}

	if !r.kernel.Exists {
		status.Size = r.inspection.size
	}

	if r.kernel.Exists {
		status.Device, status.Peer, status.Version = drbd.DevicePath, drbd.ConfiguredPeer(r.config, r.Node), r.drbd.Module.Version()
	}

	if r.kernel.Resyncing() {
		status.SyncPercent = r.syncPercent
	}

	if r.diskLost && !r.aborted {
		status.IOErrors = max(1, r.kernel.DiskFailures)
	}

	if r.reattachOverdue() && r.spec != nil {
		status.FailedEpoch = r.spec.Epoch
	}

	return status
}

func (r *reconciler) phase() resources.ReplicaPhase {
	switch {
	case !r.kernel.Known:
		return resources.ReplicaPhaseUnknown
	case !r.kernel.Exists:
		return r.inspection.reportedPhase()
	case r.kernel.Disk == "" || r.kernel.Disk == drbd.DiskDiskless || r.kernel.Disk == drbd.DiskFailed || r.kernel.Disk == drbd.DiskAttaching:
		return resources.ReplicaPhaseDown
	}

	return resources.ReplicaPhaseUp
}

// invalidate requests a new inspection.
func (i *inspection) invalidate() {
	if i.phase != resources.ReplicaPhaseUnknown {
		i.previous = i.phase
	}

	i.phase = resources.ReplicaPhaseUnknown
}

// reportedPhase returns the phase for the status. During a new inspection, that is the previous phase.
func (i inspection) reportedPhase() resources.ReplicaPhase {
	if i.phase == resources.ReplicaPhaseUnknown && i.previous != resources.ReplicaPhaseUnknown {
		return i.previous
	}

	return i.phase
}

// errorText returns the most important current error, or "".
func (r *reconciler) errorText() string {
	switch {
	case r.watcher.Err() != nil:
		return fmt.Sprintf("watch DRBD: %v: is the kernel module drbd loaded?", r.watcher.Err())
	case r.reattachOverdue():
		return r.reattachOverdueError()
	case r.diskLost && !r.aborted:
		return fmt.Sprintf("the backing disk of %s failed and was detached: replace it, and restart this node", drbd.DevicePath)
	case r.kernel.SplitBrain:
		return r.splitBrainError()
	case !r.kernel.Exists && r.inspection.problem != "":
		return r.inspection.problem
	case r.stepErr != nil:
		return r.stepErr.Error()
	}

	// A verify mismatch has the lowest priority.
	if r.kernel.PrimaryWithPeer() {
		return r.verify.mismatchError()
	}

	return ""
}

// reattachOverdueError explains why the replica cannot serve again after an abort.
func (r *reconciler) reattachOverdueError() string {
	const text = "this node detached the replica's disk to leave the primary role, and has not reattached it yet"

	switch {
	case r.stepErr != nil:
		return text + ": " + r.stepErr.Error()
	case !r.kernel.Exists && r.inspection.problem != "":
		return text + ": " + r.inspection.problem
	}

	return text
}

// splitBrainError describes what the operator must do, or what is being done.
func (r *reconciler) splitBrainError() string {
	const advice = "`antlerctl replication resolve --keep NODE` shows what each side has"

	undecided := r.spec == nil || !r.spec.Discard && !r.spec.PeerDiscards

	switch {
	case undecided && r.drbd.IsDRBD9():
		return "probable split brain: DRBD keeps refusing to connect the replicas, and the active node's kernel log says why: " + advice
	case undecided:
		return "split brain: the replicas have diverged, and stay disconnected until an operator chooses which one to keep: " + advice
	case r.stepErr != nil && r.failedStep == stepDiscard:
		return r.stepErr.Error()
	}

	return "split brain: resolving it as the operator decided"
}

// emitChanges emits an event for each notable change of the kernel's state.
func (r *reconciler) emitChanges(before, after drbd.State) {
	if !before.Known || !after.Known {
		return
	}

	for _, change := range changes(before, after) {
		if change.kind == events.ReplicationIOError && r.aborted {
			change.kind, change.message = events.ReplicationBrokenOff, "detaching the disk to abort suspended I/O, so that the peer can take over"
		}

		r.Events.Emit(change.kind, r.eventEpoch(), change.message)
	}
}

// eventEpoch returns the epoch for events: that of the spec, or else the last one reached.
func (r *reconciler) eventEpoch() uint64 {
	if r.spec == nil {
		return r.epoch
	}

	return r.spec.Epoch
}

// change is a state change that is reported as an event.
type change struct {
	kind    events.Kind
	message string
}

// changes returns the events for the differences between two states.
func changes(before, after drbd.State) []change {
	var out []change

	add := func(happened bool, kind events.Kind, message string) {
		if happened {
			out = append(out, change{kind, message})
		}
	}

	was, is := before.Connection == drbd.Connected, after.Connection == drbd.Connected

	add(!was && is, events.ReplicationConnected, "connected to the peer")
	add(was && !is, events.ReplicationDisconnected, "lost the peer: "+after.Connection)
	add(before.Role != resources.RolePrimary && after.Role == resources.RolePrimary, events.ReplicationPromoted, "this replica is primary")
	add(before.Role == resources.RolePrimary && after.Role != resources.RolePrimary, events.ReplicationDemoted, "this replica is no longer primary")
	add(before.SuspendReason() == "" && after.SuspendReason() != "", events.ReplicationSuspended, "I/O suspended: "+after.SuspendReason())
	add(before.SuspendReason() != "" && after.SuspendReason() == "", events.ReplicationResumed, "I/O resumed")
	add(!before.Resyncing() && after.Resyncing(), events.ReplicationResyncStarted, "resync started as "+after.Replication)
	add(before.Resyncing() && after.Replication == drbd.Established, events.ReplicationResyncFinished, "resync finished")
	add(!before.SplitBrain && after.SplitBrain, events.ReplicationSplitBrain, "split brain: the replicas have diverged")
	add(before.DiskFailures < after.DiskFailures, events.ReplicationIOError, "the backing disk was lost")

	return out
}
