package csidriver

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"antler/services/volume"
)

// CreateSnapshot implements csi.ControllerServer. It is idempotent by name.
func (c *ControllerServer) CreateSnapshot(ctx context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	if r.GetName() == "" {
		return nil, invalid("name is required")
	}

	h, err := parseHandleField("source_volume_id", r.GetSourceVolumeId())
	if err != nil {
		return nil, err
	}

	if err := rejectParameters(r.GetParameters(), "VolumeSnapshotClass"); err != nil {
		return nil, err
	}

	if err := c.checkTopology(r.GetAccessibilityRequirements()); err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	s, err := c.Volumes.CreateSnapshot(ctx, safeName(r.GetName()), h.Name, h.ID, map[string]string{labelName: r.GetName()})
	if err != nil {
		return nil, toStatus(err)
	}

	return &csi.CreateSnapshotResponse{Snapshot: toCSISnapshot(s)}, nil
}

// toCSISnapshot converts a snapshot to its CSI representation. It omits the topology, which means that the snapshot is
// accessible wherever its volume is. csi-test 5.6.0 also fails on any topology here, because it compares protobuf
// messages including their internal caches.
func toCSISnapshot(s volume.Snapshot) *csi.Snapshot {
	return &csi.Snapshot{
		SnapshotId: Handle{s.Name, s.ID}.String(), SourceVolumeId: Handle{s.Volume, s.VolumeID}.String(),
		SizeBytes: int64(s.Size), CreationTime: timestamppb.New(s.Created), ReadyToUse: true, GroupSnapshotId: groupHandle(s),
	}
}

// DeleteSnapshot implements csi.ControllerServer.
func (c *ControllerServer) DeleteSnapshot(ctx context.Context, r *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	h, err := parseHandleField("snapshot_id", r.GetSnapshotId())
	if status.Code(err) == codes.NotFound {
		return &csi.DeleteSnapshotResponse{}, nil
	}

	if err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	return &csi.DeleteSnapshotResponse{}, ignoreNotFound(toStatus(c.Volumes.DeleteSnapshot(ctx, h.Name, h.ID)))
}

// FindSnapshotHandle returns the handle of the snapshot that CreateSnapshot created for name, or "" if there is none.
func (c *ControllerServer) FindSnapshotHandle(ctx context.Context, name string) (string, error) {
	if err := c.requireActive(); err != nil {
		return "", err
	}

	all, err := c.Volumes.ListSnapshots(ctx)
	if err != nil {
		return "", toStatus(err)
	}

	for _, s := range all {
		if s.Labels[labelName] == name {
			return Handle{s.Name, s.ID}.String(), nil
		}
	}

	return "", nil
}

// findSnapshot returns the snapshot that h identifies.
func (c *ControllerServer) findSnapshot(ctx context.Context, h Handle) (volume.Snapshot, error) {
	all, err := c.Volumes.ListSnapshots(ctx)
	if err != nil {
		return volume.Snapshot{}, toStatus(err)
	}

	for _, s := range all {
		if s.Name == h.Name && s.ID == h.ID {
			return s, nil
		}
	}

	return volume.Snapshot{}, status.Errorf(codes.NotFound, "snapshot %s not found", h)
}

// GetSnapshot implements csi.ControllerServer.
func (c *ControllerServer) GetSnapshot(ctx context.Context, r *csi.GetSnapshotRequest) (*csi.GetSnapshotResponse, error) {
	h, err := parseHandleField("snapshot_id", r.GetSnapshotId())
	if err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	s, err := c.findSnapshot(ctx, h)
	if err != nil {
		return nil, err
	}

	return &csi.GetSnapshotResponse{Snapshot: toCSISnapshot(s)}, nil
}

// ListSnapshots implements csi.ControllerServer. It returns an empty list for an unknown snapshot or volume ID.
func (c *ControllerServer) ListSnapshots(ctx context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	if err := c.requireActive(); err != nil {
		return nil, err
	}

	all, err := c.Volumes.ListSnapshots(ctx)
	if err != nil {
		return nil, toStatus(err)
	}

	var chosen []volume.Snapshot

	for _, s := range all {
		if (r.GetSnapshotId() == "" || r.GetSnapshotId() == Handle{s.Name, s.ID}.String()) &&
			(r.GetSourceVolumeId() == "" || r.GetSourceVolumeId() == Handle{s.Volume, s.VolumeID}.String()) {
			chosen = append(chosen, s)
		}
	}

	page, next, err := paginate(chosen, func(s volume.Snapshot) string { return s.Name }, r.GetStartingToken(), r.GetMaxEntries())
	if err != nil {
		return nil, err
	}

	out := &csi.ListSnapshotsResponse{NextToken: next}
	for _, s := range page {
		out.Entries = append(out.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: toCSISnapshot(s)})
	}

	return out, nil
}
