package operations

import (
	"context"
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/events"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// ReplaceNode restores the vote of a node whose Raft store is lost or damaged. Without Forget it returns only the plan.
func (r *Runner) ReplaceNode(ctx context.Context, operator string, request *antlerv1.ReplaceNodeRequest) (*antlerv1.ReplaceNodeResponse, error) {
	view, err := r.view(ctx, "replace node")
	if err != nil {
		return nil, err
	}

	node, oldStore := request.GetNode(), request.GetForget()

	member, found := view.Cluster.Member(node)
	if !found {
		return nil, apierror.BadField("node",
			fmt.Sprintf("%q is not a node of this cluster: use one of %s", node, strings.Join(names(view.Cluster.Voters()), ", ")))
	}

	if oldStore != "" {
		if err := requireReason(request.GetReason()); err != nil {
			return nil, err
		}
	}

	stores, err := r.options.Voters.Replacement(ctx, node)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	reply := &antlerv1.ReplaceNodeResponse{
		Node: node, OldStore: stores.Old, NewStore: stores.New,
		GivenUp: replacementLosses(view, member, stores.Old), Replica: view.NodeStatus(member).Replica,
	}

	if oldStore == "" {
		return reply, nil
	}

	err = r.options.Voters.ReplaceStore(ctx, node, oldStore, operator, request.GetReason())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	// An unusable store is reset only now, so the plan has no ID for its successor.
	newStore := "a new store"
	if stores.New != "" {
		newStore = "store " + stores.New
	}

	r.options.Events.Emit(events.AuthorityStoreReplaced, view.Authority.Epoch,
		fmt.Sprintf("%s now votes with %s; store %s was discarded by %s: %s", node, newStore, oldStore, operator, request.GetReason()))

	reply.Done = true

	return reply, nil
}

// replacementLosses lists what is permanently lost when the node's old store is discarded.
func replacementLosses(view health.View, member config.Member, oldStore string) []string {
	node := member.Name
	losses := []string{fmt.Sprintf("store %s, the Raft state of the old %s: if its disk returns, it cannot rejoin", oldStore, node)}
	peerUpToDate := slices.ContainsFunc(view.Authority.UpToDate, func(other string) bool { return other != node })

	switch {
	case !view.HoldsReplica(member):
	case peerUpToDate || !view.Authority.Formatted:
		losses = append(losses, fmt.Sprintf("no metadata: a blank replica on %s is rebuilt from another one", node))
	default:
		losses = append(losses, fmt.Sprintf("the last acknowledged writes, if the old replica disk of %s is lost: no other node has them. "+
			"If that disk still exists, do not wipe it: docs/runbooks/replace-node.md shows how the new machine adopts it", node))
	}

	if member.Has(config.RoleChunkserver) {
		losses = append(losses, fmt.Sprintf("the chunks on disks that %s no longer has: MooseFS re-replicates those that have another copy", node))
	}

	return losses
}
