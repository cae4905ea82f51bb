package operations

import (
	"context"
	"fmt"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// MoveReplica moves a metadata replica to the configured node. Without Apply it returns only the plan. It must run on the
// active node: that node's configuration decides, because it has to know the new peer's address.
func (r *Runner) MoveReplica(ctx context.Context, operator string, request *antlerv1.MoveReplicaRequest) (*antlerv1.MoveReplicaResponse, error) {
	const operation = "move replica"

	if request.GetApply() {
		if err := requireReason(request.GetReason()); err != nil {
			return nil, err
		}
	}

	view, err := r.view(ctx, operation)
	if err != nil {
		return nil, err
	}

	err = checkSeparateReplicas(view, operation, "the replicas are on the voters",
		"give the role metadata to the new node instead of the old one, and run `antlerctl voters` (docs/operate/membership.md)")
	if err != nil {
		return nil, err
	}

	from, to := view.PendingReplicaMove()
	reply := &antlerv1.MoveReplicaResponse{
		Replicas: view.Authority.Replicas, Node: view.Self,
		From: strings.Join(from, ", "), To: strings.Join(to, ", "), Done: len(from)+len(to) == 0,
	}

	if reply.GetDone() {
		return reply, nil
	}

	reply.Refused = moveBlocker(view, from, to)
	if reply.GetRefused() == "" {
		reply.Refused, err = r.deviceBlocker(ctx, view.Reports[reply.GetTo()].Report.Replica.Size)
	}

	if err != nil || !request.GetApply() {
		return reply, apierror.Wrap(err, operation)
	}

	if reply.GetRefused() != "" {
		return nil, apierror.Precondition(reasons.CannotMoveReplica, operation+": "+reply.GetRefused(), "nothing was changed")
	}

	err = r.options.Authority.MoveReplica(ctx, reply.GetFrom(), reply.GetTo(), operator, request.GetReason())
	if err != nil {
		return nil, apierror.Wrap(err, operation)
	}

	reply.Replicas, reply.Done = view.ConfiguredReplicas(), true

	return reply, nil
}

// moveBlocker returns why the replica cannot be moved now, or "".
func moveBlocker(view health.View, from, to []string) string {
	if len(from) != 1 || len(to) != 1 {
		return fmt.Sprintf("only one of the two replicas can move at a time, and only to another node: they are on %s, but configured on %s",
			strings.Join(view.Authority.Replicas, " and "), strings.Join(view.ConfiguredReplicas(), " and "))
	}

	target := view.Reports[to[0]]

	switch replica := target.Report.Replica; {
	case view.IsActive(from[0]):
		return from[0] + " is the active node: run `antlerctl switchover` first"
	case !target.Alive:
		return to[0] + " is unreachable: start it with its new configuration"
	case replica.Phase != string(resources.ReplicaPhaseBlank):
		return fmt.Sprintf("%s has no blank replica device (%s): start it with its new configuration and a blank disk",
			to[0], orNone(strings.TrimSpace(replica.Phase+" "+replica.Error)))
	default:
		return versionBlocker(view)
	}
}

// versionBlocker names a voter that may not know the Raft command for a move, or returns "". That voter's copy of the
// replicated state would diverge.
func versionBlocker(view health.View) string {
	version := view.Reports[view.Self].Report.Version

	for _, voter := range view.Cluster.Voters() {
		if report := view.Reports[voter.Name]; !report.Alive || report.Report.Version != version {
			return fmt.Sprintf("%s, like every voter, must be reachable and run the same version as %s", voter.Name, view.Self)
		}
	}

	return ""
}

// deviceBlocker returns why the local replica cannot be resynced to a device of the given size in bytes, or "".
func (r *Runner) deviceBlocker(ctx context.Context, size int64) (string, error) {
	local, err := resources.Spec[*resources.ReplicaStatus](ctx, r.options.State, resources.ReplicaStatusID)
	if err != nil || local == nil || local.Backing == "" {
		return "", err
	}

	if local.Version == resources.DRBD9 {
		return "moving a replica is untested with DRBD 9, which remembers its peers by node ID", nil
	}

	needed, err := config.LocalHost{}.DeviceSize(local.Backing)
	if err != nil || size >= needed {
		return "", err
	}

	return fmt.Sprintf("the new device has %d MiB, but needs at least %d MiB, the size of %s on %s",
		size>>20, (needed+1<<20-1)>>20, local.Backing, r.options.Config.Node.Name), nil
}
