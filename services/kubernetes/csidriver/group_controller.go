package csidriver

import (
	"context"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

// GroupControllerServer implements the CSI group controller service, which snapshots several volumes at the same point
// in time.
type GroupControllerServer struct {
	csi.UnimplementedGroupControllerServer

	Server *ControllerServer
}

// GroupControllerGetCapabilities implements csi.GroupControllerServer.
func (*GroupControllerServer) GroupControllerGetCapabilities(
	context.Context, *csi.GroupControllerGetCapabilitiesRequest,
) (*csi.GroupControllerGetCapabilitiesResponse, error) {
	return &csi.GroupControllerGetCapabilitiesResponse{Capabilities: []*csi.GroupControllerServiceCapability{{
		Type: &csi.GroupControllerServiceCapability_Rpc{Rpc: &csi.GroupControllerServiceCapability_RPC{
			Type: csi.GroupControllerServiceCapability_RPC_CREATE_DELETE_GET_VOLUME_GROUP_SNAPSHOT,
		}},
	}}}, nil
}

// CreateVolumeGroupSnapshot implements csi.GroupControllerServer. It is idempotent by name.
func (g *GroupControllerServer) CreateVolumeGroupSnapshot(
	ctx context.Context, r *csi.CreateVolumeGroupSnapshotRequest,
) (*csi.CreateVolumeGroupSnapshotResponse, error) {
	if r.GetName() == "" {
		return nil, invalid("name is required")
	}

	if err := rejectParameters(r.GetParameters(), "VolumeGroupSnapshotClass"); err != nil {
		return nil, err
	}

	var volumes []volume.Source

	for _, id := range r.GetSourceVolumeIds() {
		h, err := parseHandleField("source_volume_ids", id)
		if err != nil {
			return nil, err
		}

		volumes = append(volumes, volume.Source{Volume: h.Name, ID: h.ID})
	}

	if err := g.Server.requireActive(); err != nil {
		return nil, err
	}

	snapshots, err := g.Server.Volumes.CreateSnapshotGroup(ctx, safeGroupName(r.GetName()), volumes)
	if err != nil {
		return nil, toStatus(err)
	}

	return &csi.CreateVolumeGroupSnapshotResponse{GroupSnapshot: toCSIGroupSnapshot(snapshots)}, nil
}

// safeGroupName is like safeName, but leaves space for the suffix of the member snapshots' names.
func safeGroupName(name string) string {
	if len(name) > volume.MaxGroupName {
		return hashedName(name)
	}

	return safeName(name)
}

// toCSIGroupSnapshot converts the snapshots of a group to their CSI representation. snapshots must not be empty.
func toCSIGroupSnapshot(snapshots []volume.Snapshot) *csi.VolumeGroupSnapshot {
	out := &csi.VolumeGroupSnapshot{GroupSnapshotId: groupHandle(snapshots[0]), ReadyToUse: true}

	for _, s := range snapshots {
		out.Snapshots = append(out.Snapshots, toCSISnapshot(s))
	}

	out.CreationTime = out.Snapshots[0].GetCreationTime()

	return out
}

// groupHandle returns the handle of the snapshot's group, or "" if it belongs to none.
func groupHandle(s volume.Snapshot) string {
	if s.Group == (volume.Group{}) {
		return ""
	}

	return Handle{s.Group.Name, s.Group.ID}.String()
}

// DeleteVolumeGroupSnapshot implements csi.GroupControllerServer.
func (g *GroupControllerServer) DeleteVolumeGroupSnapshot(
	ctx context.Context, r *csi.DeleteVolumeGroupSnapshotRequest,
) (*csi.DeleteVolumeGroupSnapshotResponse, error) {
	found, err := g.findGroup(ctx, r.GetGroupSnapshotId(), r.GetSnapshotIds())
	if err == nil {
		group := found[0].Group
		err = toStatus(g.Server.Volumes.DeleteSnapshotGroup(ctx, group.Name, group.ID))
	}

	return &csi.DeleteVolumeGroupSnapshotResponse{}, ignoreNotFound(err)
}

// GetVolumeGroupSnapshot implements csi.GroupControllerServer.
func (g *GroupControllerServer) GetVolumeGroupSnapshot(
	ctx context.Context, r *csi.GetVolumeGroupSnapshotRequest,
) (*csi.GetVolumeGroupSnapshotResponse, error) {
	found, err := g.findGroup(ctx, r.GetGroupSnapshotId(), r.GetSnapshotIds())
	if err != nil {
		return nil, err
	}

	return &csi.GetVolumeGroupSnapshotResponse{GroupSnapshot: toCSIGroupSnapshot(found)}, nil
}

// findGroup returns the snapshots of a group. If members is not empty, it must list exactly those snapshots.
func (g *GroupControllerServer) findGroup(ctx context.Context, id string, members []string) ([]volume.Snapshot, error) {
	if _, err := parseHandleField("group_snapshot_id", id); err != nil {
		return nil, err
	}

	if err := g.Server.requireActive(); err != nil {
		return nil, err
	}

	all, err := g.Server.Volumes.ListSnapshots(ctx)
	if err != nil {
		return nil, toStatus(err)
	}

	found := slices.DeleteFunc(all, func(s volume.Snapshot) bool { return groupHandle(s) != id })
	if len(found) == 0 {
		return nil, status.Errorf(codes.NotFound, "group snapshot %s not found", id)
	}

	if len(members) > 0 && !sameMembers(found, members) {
		return nil, invalid("snapshot_ids: the list does not match the snapshots of group %s", id)
	}

	return found, nil
}

func sameMembers(found []volume.Snapshot, members []string) bool {
	var have []string
	for _, s := range found {
		have = append(have, toCSISnapshot(s).GetSnapshotId())
	}

	return slices.Equal(slices.Sorted(slices.Values(have)), slices.Sorted(slices.Values(members)))
}

// rejectParameters rejects all parameters except those reserved by Kubernetes, for a class that takes none.
func rejectParameters(parameters map[string]string, class string) error {
	for key := range parameters {
		if !strings.HasPrefix(key, reservedPrefix) {
			return invalid("parameters.%.50s: unknown parameter: a %s takes no parameters", key, class)
		}
	}

	return nil
}
