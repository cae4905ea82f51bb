package csidriver

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

// ControllerExpandVolume implements csi.ControllerServer. It succeeds if the volume is already large enough, and
// rejects a request to shrink it.
func (c *ControllerServer) ControllerExpandVolume(ctx context.Context, r *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	h, err := parseHandleField("volume_id", r.GetVolumeId())
	if err != nil {
		return nil, err
	}

	if r.GetCapacityRange() == nil {
		return nil, invalid("capacity_range is required")
	}

	size, err := chooseSize(r.GetCapacityRange(), true)
	if err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	v, err := c.findVolume(ctx, h)
	if err != nil {
		return nil, err
	}

	if limit := r.GetCapacityRange().GetLimitBytes(); limit > 0 && uint64(limit) < v.Size {
		return nil, status.Errorf(codes.OutOfRange, "cannot shrink volume %s from %d bytes (%d used) to %d: create a smaller volume and copy the data",
			h.Name, v.Size, v.Used, limit)
	}

	if size > v.Size {
		v, err = c.Volumes.Expand(ctx, h.Name, size)
	}

	if err != nil {
		return nil, toStatus(err)
	}

	// A quota takes effect on all nodes immediately, so no node expansion is required.
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: int64(v.Size)}, nil
}

// ControllerModifyVolume implements csi.ControllerServer.
func (c *ControllerServer) ControllerModifyVolume(ctx context.Context, r *csi.ControllerModifyVolumeRequest) (*csi.ControllerModifyVolumeResponse, error) {
	h, err := parseHandleField("volume_id", r.GetVolumeId())
	if err != nil {
		return nil, err
	}

	p, err := parseMutable(r.GetMutableParameters())
	if err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	m := volume.Modification{Copies: p.Copies, StorageClass: p.StorageClass, TrashTime: p.TrashTime, InodeLimit: p.InodeLimit}
	if p.ArchiveTime != 0 {
		m.Labels = map[string]string{labelArchive: p.ArchiveTime.String()}
	}

	_, err = c.Volumes.Modify(ctx, h.Name, h.ID, m)

	return &csi.ControllerModifyVolumeResponse{}, toStatus(err)
}

// RecordClaim records on a volume which claim it belongs to.
func (c *ControllerServer) RecordClaim(ctx context.Context, handle, namespace, name string) error {
	h, err := parseHandleField("volume_id", handle)
	if err != nil {
		return err
	}

	if err := c.requireActive(); err != nil {
		return err
	}

	return toStatus(c.Volumes.SetClaim(ctx, h.Name, h.ID, volume.Claim{Namespace: namespace, Name: name}))
}
