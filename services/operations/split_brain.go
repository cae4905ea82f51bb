package operations

import (
	"context"
	"fmt"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/mfs/files"
	"antler/services/operations/apierror"
)

// ResolveSplitBrain backs up the replica that is not kept and describes both sides. If the request names that replica in
// Discard, its changes are then discarded. It runs on that replica's node, the only one that can read it; any other node
// forwards the request.
func (r *Runner) ResolveSplitBrain(
	ctx context.Context, operator string, request *antlerv1.ResolveSplitBrainRequest,
) (*antlerv1.ResolveSplitBrainResponse, error) {
	view, err := r.view(ctx, "resolve split brain")
	if err != nil {
		return nil, err
	}

	err = checkSeparateReplicas(view, "resolve split brain", "the replicas follow one log and cannot diverge",
		"`antlerctl status` shows the state of the replicas; `antlerctl node replace NODE` rebuilds a damaged one")
	if err != nil {
		return nil, err
	}

	victim, err := splitBrainVictim(view, request)
	if err != nil {
		return nil, err
	}

	if victim != view.Self {
		return r.options.Peers.ResolveSplitBrain(ctx, victim, request)
	}

	backup, err := r.options.Metadata.SaveAside(ctx)
	if err != nil {
		return nil, apierror.Precondition(reasons.NotSaved, "resolve split brain: "+err.Error(),
			fmt.Sprintf("nothing was changed; if the replica on %s is not needed, replace its disk with a blank one", victim))
	}

	reply := splitBrainPlan(view, request.GetKeep(), backup)
	if request.GetDiscard() == "" {
		return reply, nil
	}

	err = r.options.Authority.Discard(ctx, victim, operator, request.GetReason())
	if err != nil {
		return nil, apierror.Wrap(err, "resolve split brain")
	}

	reply.Recorded = true

	return reply, nil
}

// splitBrainVictim validates the request and returns the node whose changes would be discarded.
func splitBrainVictim(view health.View, request *antlerv1.ResolveSplitBrainRequest) (string, error) {
	keep := request.GetKeep()

	err := checkReplicaNode(view, "keep", keep)
	if err != nil {
		return "", err
	}

	victim := otherReplica(view, keep)
	if victim == "" {
		return "", apierror.Precondition(reasons.OneReplica, "resolve split brain: the cluster has only one replica", "no action is needed")
	}

	if discard := request.GetDiscard(); discard != "" {
		if discard != victim {
			return "", apierror.BadField("discard", "must be the other metadata node, "+victim)
		}

		if err := requireReason(request.GetReason()); err != nil {
			return "", err
		}
	}

	switch {
	case !view.Reports[victim].Alive:
		return "", apierror.Precondition(reasons.NodeDown,
			fmt.Sprintf("resolve split brain: %s is unreachable, so its replica cannot be backed up", victim),
			fmt.Sprintf("bring %s back first", victim))
	case !view.Reports[keep].Report.Replica.SplitBrain && !view.Reports[victim].Report.Replica.SplitBrain:
		return "", apierror.Precondition(reasons.NoSplitBrain,
			fmt.Sprintf("resolve split brain: neither %s nor %s reports a split brain", keep, victim),
			"`antlerctl status` shows the state of the replicas")
	case !view.IsActive(keep):
		return "", keepNotActive(view, keep, victim)
	}

	return victim, nil
}

// keepNotActive returns the error for a request to keep a replica that is not active. Activating it is a separate
// decision, because that rolls back the changes that the other node has served.
func keepNotActive(view health.View, keep, other string) error {
	failover := fmt.Sprintf("`antlerctl failover %s --force --reason WHY`", keep)

	hint := "make it active first, which is a separate decision: " + failover
	if view.IsActive(other) {
		hint = fmt.Sprintf("to keep the active replica, use --keep %[1]s; to roll back to the replica on %[2]s, "+
			"power off %[1]s, run %[3]s, and start %[1]s again", other, keep, failover)
	}

	return apierror.Precondition(reasons.NotServed,
		fmt.Sprintf("resolve split brain: %s is not active, so the other replica cannot resync from it", keep), hint)
}

// splitBrainPlan describes both sides and the loss. It runs on the victim, whose replica was copied to backup.
func splitBrainPlan(view health.View, keep string, backup files.Source) *antlerv1.ResolveSplitBrainResponse {
	victim, keptVersion := view.Self, view.Reports[keep].Report.Master.MetaVersion
	kept := fmt.Sprintf("active in epoch %d with metadata version %d", view.Authority.Epoch, keptVersion)
	discarded := fmt.Sprintf("metadata version %d, last changed at %s", backup.Version, formatTime(backup.Time))

	return &antlerv1.ResolveSplitBrainResponse{
		Keep: &antlerv1.SplitBrainSide{
			Node: keep, Version: keptVersion,
			Story: append([]string{kept}, history(view, keep)...),
		},
		Discard: &antlerv1.SplitBrainSide{
			Node: victim, Version: backup.Version, Time: health.Timestamp(backup.Time),
			Story: append([]string{discarded}, history(view, victim)...),
		},
		Saved: backup.Name,
		GivenUp: []string{
			fmt.Sprintf("every change on %s since the replicas diverged: both sides count on from the same version, "+
				"so equal versions do not mean equal changes", victim),
			fmt.Sprintf("the data of files that exist only on %s: mfsmaster deletes unknown chunks after a week", victim),
		},
	}
}

// history returns what the replicated state records about the node.
func history(view health.View, node string) []string {
	var lines []string

	for _, entry := range view.Authority.Audit {
		if entry.Node == node && (entry.Kind == resources.CommandForceGrant || entry.Kind == resources.CommandRestore) {
			lines = append(lines, fmt.Sprintf("epoch %d was forced by %s at %s: %s",
				entry.Epoch, entry.Who, time.Unix(entry.At, 0).UTC().Format(time.RFC3339), entry.Why))
		}
	}

	if release, found := view.Authority.GiveUps[node]; found {
		lines = append(lines, fmt.Sprintf("stepped down in epoch %d: %s", release.Epoch, release.Reason))
	}

	if !slices.Contains(view.Authority.UpToDate, node) {
		lines = append(lines, "recorded as outdated: writes were acknowledged without it, or an operator overrode it")
	}

	return lines
}
