package csidriver

import (
	"context"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"go.uber.org/zap"
)

// VolumeLister lists the volumes through the active node.
type VolumeLister interface {
	ListVolumes(ctx context.Context, r *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error)
}

// OrphanCollector removes this node's attachments that have no mount. A node that lost power restarts without its
// mounts, and kubelet unstages only the volumes that it remembers. An orphaned attachment would keep all other nodes
// from staging a single-node volume.
type OrphanCollector struct {
	Node    *NodeServer
	Volumes VolumeLister
	Logger  *zap.Logger

	// candidates are the volumes that had no mount in the previous pass.
	candidates map[string]bool
}

// orphanInterval is the time between passes. An attachment is removed by the second consecutive pass that finds no
// mount.
const orphanInterval = 2 * time.Minute

// Run calls Collect periodically until ctx is canceled.
func (o *OrphanCollector) Run(ctx context.Context) error {
	ticker := time.NewTicker(orphanInterval)
	defer ticker.Stop()

	for {
		if err := o.Collect(ctx); err != nil {
			o.Logger.Info("failed to collect orphaned volume attachments", zap.Error(err))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// Collect removes the attachments that had no mount in both this pass and the previous one.
func (o *OrphanCollector) Collect(ctx context.Context) error {
	all, err := o.Volumes.ListVolumes(ctx, &csi.ListVolumesRequest{})
	if err != nil {
		return err
	}

	candidates := map[string]bool{}

	for _, entry := range all.GetEntries() {
		id := entry.GetVolume().GetVolumeId()
		if !slices.Contains(entry.GetStatus().GetPublishedNodeIds(), o.Node.Name) {
			continue
		}

		unmounted, err := o.Node.detachIfUnmounted(ctx, id, o.candidates[id])
		if err != nil {
			return err
		}

		if unmounted {
			candidates[id] = true
		}
	}

	o.candidates = candidates

	return nil
}

// detachIfUnmounted reports whether the volume has no mount on this node. In that case it also removes the attachment
// if confirmed is set. A volume with an operation in progress counts as mounted, because that operation may be about
// to mount it.
func (n *NodeServer) detachIfUnmounted(ctx context.Context, id string, confirmed bool) (bool, error) {
	h, err := ParseHandle(id)
	if err != nil {
		return false, err
	}

	done, err := n.inFlight.begin(id)
	if err != nil {
		return false, nil //nolint:nilerr // another operation is in progress
	}
	defer done()

	mounts, err := n.Mounter.List()
	if err != nil {
		return false, err
	}

	if slices.ContainsFunc(mounts, func(m Mount) bool { return m.Root == volumeRoot(h.Name) }) {
		return false, nil
	}

	if !confirmed {
		return true, nil
	}

	if err := n.VolumeMounts.Remove(ctx, h.ID); err != nil {
		return true, err
	}

	_, err = n.Attacher.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: id, NodeId: n.Name})

	return true, err
}
