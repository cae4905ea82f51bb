package csidriver

import (
	"context"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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
func (c *ControllerServer) ListVolumes(ctx context.Context, r *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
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
			Volume: c.toCSIVolume(v), Status: &csi.ListVolumesResponse_VolumeStatus{PublishedNodeIds: v.AttachedNodes()},
		})
	}

	return out, nil
}

// GetCapacity implements csi.ControllerServer. It returns the free space of the chunkservers divided by the number of
// copies. Volume sizes are quotas, so their sum may exceed this capacity.
func (c *ControllerServer) GetCapacity(ctx context.Context, r *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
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
		copies = max(c.DefaultCopies, 1)
	}

	return &csi.GetCapacityResponse{AvailableCapacity: int64(free / uint64(copies))}, nil
}
