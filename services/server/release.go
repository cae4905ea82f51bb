package server

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
	"antler/services/volume"
)

// Release implements antlerv1.VolumeServiceServer.
func (v *volumeService) Release(ctx context.Context, r *antlerv1.VolumeServiceReleaseRequest) (*antlerv1.VolumeServiceReleaseResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Release(ctx, r)
	}

	known, err := v.server.snapshot(ctx)
	if err != nil {
		return nil, explained(err, "release a volume")
	}

	node := r.GetNode()

	found, err := v.store().Get(ctx, r.GetName())
	if err != nil {
		return nil, explained(err, "")
	}

	if err := known.checkReleased(found, node); err != nil {
		return nil, err
	}

	use, others := usesOf(found, node)
	reply := &antlerv1.VolumeServiceReleaseResponse{Use: use, Others: others, Done: use == nil}

	if use == nil {
		return reply, nil
	}

	if err := known.checkAway(found.Name, node, r.GetForce()); err != nil {
		return nil, err
	}

	if report := known.reports[node]; !report.Alive {
		reply.LastHeard = stamp(report.LastSeen)
	}

	if !r.GetConfirm() {
		return reply, nil
	}

	if err := v.endSessions(ctx, found.Name, node, known.authority.Epoch, r.GetForce()); err != nil {
		return nil, err
	}

	if _, err := v.store().Detach(ctx, found.Name, found.ID, node); err != nil {
		return nil, explained(err, "")
	}

	v.server.options.Events.Emit(events.VolumeReleased, known.authority.Epoch,
		fmt.Sprintf("volume %s is free for other nodes: %s says that %s, which used it, is without power or was reset", found.Name, CallerFrom(ctx).Name, node))

	reply.Done = true

	return reply, nil
}

// endSessions frees what the node's programs had locked. It comes first: whoever gets the
// volume finds it so, and a node that the master has a connection with is not gone.
func (v *volumeService) endSessions(ctx context.Context, name, node string, epoch uint64, force bool) error {
	ended, connected, err := v.server.options.EndSessions(ctx, node)
	if err != nil {
		return explained(fmt.Errorf("%w: %w", volume.ErrUnavailable, err), "free the file locks of "+node)
	}

	if ended > 0 {
		v.server.options.Events.Emit(events.SessionsEnded, epoch,
			fmt.Sprintf("ended %d sessions of %s, of which %s says that it is without power or was reset: its file locks are free", ended, node, CallerFrom(ctx).Name))
	}

	if connected == 0 || force {
		return nil
	}

	return problem(codes.FailedPrecondition, "NODE_ALIVE", fmt.Sprintf("release %s from %s: the master has a connection with that node", name, node),
		"the master misses a node that has lost its power after 10 s: try again then; --force releases it all the same, and leaves its file locks")
}

// checkReleased finds names that are written wrong: the node is one of the cluster, or
// was one and still uses the volume.
func (s snapshot) checkReleased(v volume.Volume, node string) error {
	if node == "" {
		return badField("node", "is missing: name the node that is away for good")
	}

	_, member := s.cluster.Member(node)
	if _, uses := v.Attachments[node]; member || uses {
		return nil
	}

	return badField("node", fmt.Sprintf("%q is not a node of this cluster, and doesn't use %s (its users: %s)", node, v.Name, orNone(v.AttachedNodesText())))
}

// checkAway: the pods of a node that is heard of may write.
func (s snapshot) checkAway(name, node string, force bool) error {
	if force || !s.reports[node].Alive {
		return nil
	}

	return problem(codes.FailedPrecondition, "NODE_ALIVE", fmt.Sprintf("release %s from %s: that node was heard of a moment ago, and may write to it", name, node),
		fmt.Sprintf("end its pods there, and the volume is free by itself; if you have just cut its power, try again when `antlerctl status` shows that %s is down; --force releases it all the same", node))
}

// usesOf parts a node's use of the volume from the others'.
func usesOf(v volume.Volume, node string) (use *antlerv1.VolumeUse, others []*antlerv1.VolumeUse) {
	others = usesToAPI(v)
	if i := slices.IndexFunc(others, func(u *antlerv1.VolumeUse) bool { return u.GetNode() == node }); i >= 0 {
		return others[i], slices.Delete(slices.Clone(others), i, i+1)
	}

	return nil, others
}

func usesToAPI(v volume.Volume) (out []*antlerv1.VolumeUse) {
	for _, node := range v.AttachedNodes() {
		use := v.Attachments[node]
		out = append(out, &antlerv1.VolumeUse{Node: node, Alone: use.Exclusive, ReadOnly: use.ReadOnly, Since: stamp(use.Since)})
	}

	return out
}
