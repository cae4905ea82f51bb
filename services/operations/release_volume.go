package operations

import (
	"context"
	"fmt"
	"slices"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
	"antler/api/reasons"
	"antler/services/health"
	"antler/services/operations/apierror"
	"antler/services/volume"
)

// ReleaseVolume detaches a volume from a node that the operator declares to be off or reset. Without Confirm it returns
// only the plan. It must run on the active node.
func (r *Runner) ReleaseVolume(
	ctx context.Context, operator string, request *antlerv1.VolumeServiceReleaseRequest,
) (*antlerv1.VolumeServiceReleaseResponse, error) {
	view, err := r.view(ctx, "release volume")
	if err != nil {
		return nil, err
	}

	node := request.GetNode()

	vol, err := r.options.Volumes.Get(ctx, request.GetName())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	if err := checkReleaseNode(view, vol, node); err != nil {
		return nil, err
	}

	attachment, others := splitAttachments(vol, node)
	reply := &antlerv1.VolumeServiceReleaseResponse{Use: attachment, Others: others, Done: attachment == nil}

	if attachment == nil {
		return reply, nil
	}

	switch report := view.Reports[node]; {
	case !report.Alive:
		reply.LastHeard = health.Timestamp(report.LastSeen)
	case !request.GetForce():
		return nil, apierror.Precondition(reasons.NodeAlive,
			fmt.Sprintf("release %s from %s: the node is reachable and may write to the volume", vol.Name, node),
			fmt.Sprintf("stop the pods that use it there, which releases it; if you have just powered %s off, "+
				"retry when `antlerctl status` shows it as unreachable; --force releases it anyway", node))
	}

	if !request.GetConfirm() {
		return reply, nil
	}

	// The sessions are removed first, so that the volume's next user finds no stale locks. This also detects a node that
	// is still connected to the master.
	connected, err := r.endSessions(ctx, operator, node, view.Authority.Epoch)
	if err != nil {
		return nil, err
	}

	if connected > 0 && !request.GetForce() {
		return nil, apierror.Precondition(reasons.NodeAlive,
			fmt.Sprintf("release %s from %s: the node is still connected to the master", vol.Name, node),
			"the master detects a power loss after 10 s: retry then; --force releases the volume anyway, but keeps the node's file locks")
	}

	if _, err := r.options.Volumes.Detach(ctx, vol.Name, vol.ID, node); err != nil {
		return nil, apierror.Wrap(err, "")
	}

	r.options.Events.Emit(events.VolumeReleased, view.Authority.Epoch,
		fmt.Sprintf("released volume %s from %s: %s declared the node off or reset", vol.Name, node, operator))

	reply.Done = true

	return reply, nil
}

// endSessions removes the node's disconnected sessions, which releases their file locks. It returns how many sessions are
// still connected.
func (r *Runner) endSessions(ctx context.Context, operator, node string, epoch uint64) (int, error) {
	ended, connected, err := r.options.EndSessions(ctx, node)
	if err != nil {
		return 0, apierror.Wrap(fmt.Errorf("%w: %w", volume.ErrUnavailable, err), "release the file locks of "+node)
	}

	if ended > 0 {
		r.options.Events.Emit(events.SessionsEnded, epoch,
			fmt.Sprintf("removed %d sessions of %s and their file locks: %s declared the node off or reset", ended, node, operator))
	}

	return connected, nil
}

// checkReleaseNode catches misspelled names: the node must be a member, or a former member that is still attached.
func checkReleaseNode(view health.View, vol volume.Volume, node string) error {
	if node == "" {
		return apierror.BadField("node", "is required: name the node that is permanently down")
	}

	_, member := view.Cluster.Member(node)
	if _, attached := vol.Attachments[node]; member || attached {
		return nil
	}

	return apierror.BadField("node", fmt.Sprintf("%q is not a node of this cluster and does not use %s (attached nodes: %s)",
		node, vol.Name, orNone(vol.AttachedNodesText())))
}

// splitAttachments returns the node's attachment to the volume, or nil, and those of the other nodes.
func splitAttachments(vol volume.Volume, node string) (attachment *antlerv1.VolumeUse, others []*antlerv1.VolumeUse) {
	all := AttachmentsToAPI(vol)
	if i := slices.IndexFunc(all, func(use *antlerv1.VolumeUse) bool { return use.GetNode() == node }); i >= 0 {
		return all[i], slices.Delete(slices.Clone(all), i, i+1)
	}

	return nil, all
}

// AttachmentsToAPI converts the volume's attachments, sorted by node.
func AttachmentsToAPI(vol volume.Volume) []*antlerv1.VolumeUse {
	var out []*antlerv1.VolumeUse

	for _, node := range vol.AttachedNodes() {
		attachment := vol.Attachments[node]
		out = append(out, &antlerv1.VolumeUse{
			Node: node, Alone: attachment.Exclusive, ReadOnly: attachment.ReadOnly, Since: health.Timestamp(attachment.Since),
		})
	}

	return out
}
