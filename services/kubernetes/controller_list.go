package kubernetes

import (
	"context"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"antler/services/volume"
)

// tokenPrefix starts a pagination token. The rest of the token is the key of the page's last entry, so deleting an
// entry between two calls does not skip another.
const tokenPrefix = "after="

// paginate returns at most limit entries after token, and the token of the next page. all must be sorted by key.
func paginate[T any](all []T, key func(T) string, token string, limit int32) ([]T, string, error) {
	if limit < 0 {
		return nil, "", invalid("max_entries: must not be negative")
	}

	after, known := strings.CutPrefix(token, tokenPrefix)
	if token != "" && !known {
		return nil, "", status.Errorf(codes.Aborted, "starting_token: %.100q is invalid: restart the listing without a token", token)
	}

	var page []T

	for _, entry := range all {
		if known && key(entry) <= after {
			continue
		}

		if limit > 0 && len(page) == int(limit) {
			return page, tokenPrefix + key(page[len(page)-1]), nil
		}

		page = append(page, entry)
	}

	return page, "", nil
}

// ListVolumes implements csi.ControllerServer.
func (c *Controller) ListVolumes(ctx context.Context, r *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	if err := c.requireActive(); err != nil {
		return nil, err
	}

	all, err := c.Volumes.List(ctx)
	if err != nil {
		return nil, toStatus(err)
	}

	page, next, err := paginate(all, func(v volume.Volume) string { return v.Name }, r.GetStartingToken(), r.GetMaxEntries())
	if err != nil {
		return nil, err
	}

	out := &csi.ListVolumesResponse{NextToken: next}
	for _, v := range page {
		out.Entries = append(out.Entries, &csi.ListVolumesResponse_Entry{
			Volume: c.toCSIVolume(v), Status: &csi.ListVolumesResponse_VolumeStatus{PublishedNodeIds: v.Users()},
		})
	}

	return out, nil
}

// GetCapacity implements csi.ControllerServer. It returns the free space of the chunkservers divided by the number of
// copies. Volume sizes are quotas, so their sum may exceed this capacity.
func (c *Controller) GetCapacity(ctx context.Context, r *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	parameters, err := ParseParameters("parameters", r.GetParameters())
	if err != nil {
		return nil, invalid("%v", err)
	}

	for _, capability := range r.GetVolumeCapabilities() {
		if _, err := checkCapability("volume_capabilities", capability, parameters.MountMode); err != nil {
			return &csi.GetCapacityResponse{}, nil //nolint:nilerr // an unsupported capability has no capacity
		}
	}

	if cluster, named := r.GetAccessibleTopology().GetSegments()[TopologyKey]; named && cluster != c.Cluster {
		return &csi.GetCapacityResponse{}, nil
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	free, err := c.Volumes.Capacity(ctx)
	if err != nil {
		return nil, toStatus(err)
	}

	copies := max(parameters.Copies, 1)
	if parameters.Copies == 0 && parameters.StorageClass == "" {
		copies = max(c.Copies, 1)
	}

	return &csi.GetCapacityResponse{AvailableCapacity: int64(free / uint64(copies))}, nil
}

// CreateSnapshot implements csi.ControllerServer. It is idempotent by name.
func (c *Controller) CreateSnapshot(ctx context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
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

	s, err := c.Volumes.CreateSnapshot(ctx, nameFor(r.GetName()), h.Name, h.ID, map[string]string{labelName: r.GetName()})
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
func (c *Controller) DeleteSnapshot(ctx context.Context, r *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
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
func (c *Controller) FindSnapshotHandle(ctx context.Context, name string) (string, error) {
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
func (c *Controller) findSnapshot(ctx context.Context, h Handle) (volume.Snapshot, error) {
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
func (c *Controller) GetSnapshot(ctx context.Context, r *csi.GetSnapshotRequest) (*csi.GetSnapshotResponse, error) {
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
func (c *Controller) ListSnapshots(ctx context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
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
