package csidriver

import (
	"context"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

// ControllerPublishVolume implements csi.ControllerServer. It records an attachment of the volume to a node, and fails
// if that conflicts with another node's attachment. Nodes call it when they stage a volume.
func (c *ControllerServer) ControllerPublishVolume(ctx context.Context, r *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	if r.GetVolumeId() == "" {
		return nil, invalid("volume_id is required")
	}

	if r.GetNodeId() == "" {
		return nil, invalid("node_id is required")
	}

	attributes, err := parseVolumeAttributes(r.GetVolumeContext())
	if err != nil {
		return nil, err
	}

	want, err := checkCapability("volume_capability", r.GetVolumeCapability(), attributes.mode)
	if err != nil {
		return nil, err
	}

	h, err := parseHandleField("volume_id", r.GetVolumeId())
	if err != nil {
		return nil, err
	}

	if !slices.Contains(c.Nodes, r.GetNodeId()) {
		return nil, status.Errorf(codes.NotFound, "node_id: %.100q is not a node of this cluster", r.GetNodeId())
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	if c.IsDead != nil && c.IsDead(r.GetNodeId()) {
		return nil, status.Errorf(codes.Unavailable, "node_id: the quorum has recorded %s as dead: retry when the node has contacted the quorum again", r.GetNodeId())
	}

	if err := c.checkVolumeLimit(ctx, h, r.GetNodeId()); err != nil {
		return nil, err
	}

	_, err = c.Volumes.Attach(ctx, h.Name, h.ID, r.GetNodeId(), volume.Attachment{Exclusive: want.exclusive, ReadOnly: want.readOnly || r.GetReadonly()})

	return &csi.ControllerPublishVolumeResponse{}, toStatus(err)
}

// checkVolumeLimit returns ResourceExhausted if the node already has MaxVolumes other volumes attached.
func (c *ControllerServer) checkVolumeLimit(ctx context.Context, h Handle, node string) error {
	if c.MaxVolumes == 0 {
		return nil
	}

	all, err := c.Volumes.List(ctx)
	if err != nil {
		return toStatus(err)
	}

	used := 0

	for _, v := range all {
		if _, uses := v.Attachments[node]; uses && v.Name != h.Name {
			used++
		}
	}

	if used >= c.MaxVolumes {
		return status.Errorf(codes.ResourceExhausted, "node %s has %d volumes attached and the limit is %d (cluster.kubernetes.maxVolumes)", node, used, c.MaxVolumes)
	}

	return nil
}

// ControllerUnpublishVolume implements csi.ControllerServer.
func (c *ControllerServer) ControllerUnpublishVolume(ctx context.Context, r *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	h, err := parseHandleField("volume_id", r.GetVolumeId())
	if status.Code(err) == codes.NotFound {
		return &csi.ControllerUnpublishVolumeResponse{}, nil
	}

	if err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	_, err = c.Volumes.Detach(ctx, h.Name, h.ID, r.GetNodeId())

	return &csi.ControllerUnpublishVolumeResponse{}, ignoreNotFound(toStatus(err))
}

// ValidateVolumeCapabilities implements csi.ControllerServer.
func (c *ControllerServer) ValidateVolumeCapabilities(ctx context.Context, r *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if r.GetVolumeId() == "" {
		return nil, invalid("volume_id is required")
	}

	if len(r.GetVolumeCapabilities()) == 0 {
		return nil, invalid("volume_capabilities is required")
	}

	if _, err := c.findVolumeByID(ctx, r.GetVolumeId()); err != nil {
		return nil, err
	}

	if err := validateRequest(r); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: status.Convert(err).Message()}, nil
	}

	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: r.GetVolumeContext(), VolumeCapabilities: r.GetVolumeCapabilities(),
		Parameters: r.GetParameters(), MutableParameters: r.GetMutableParameters(),
	}}, nil
}

// validateRequest returns an error if the driver does not support the request's parameters, context or capabilities.
func validateRequest(r *csi.ValidateVolumeCapabilitiesRequest) error {
	if _, err := ParseParameters("parameters", r.GetParameters()); err != nil {
		return invalid("%v", err)
	}

	attributes, err := parseVolumeAttributes(r.GetVolumeContext())
	if err != nil {
		return err
	}

	return checkCapabilities(r.GetVolumeCapabilities(), attributes.mode)
}

// findVolumeByID parses a volume ID and returns its volume.
func (c *ControllerServer) findVolumeByID(ctx context.Context, text string) (volume.Volume, error) {
	h, err := parseHandleField("volume_id", text)
	if err != nil {
		return volume.Volume{}, err
	}

	if err := c.requireActive(); err != nil {
		return volume.Volume{}, err
	}

	return c.findVolume(ctx, h)
}

// ControllerGetVolume implements csi.ControllerServer.
func (c *ControllerServer) ControllerGetVolume(ctx context.Context, r *csi.ControllerGetVolumeRequest) (*csi.ControllerGetVolumeResponse, error) {
	v, err := c.findVolumeByID(ctx, r.GetVolumeId())
	if err != nil {
		return nil, err
	}

	return &csi.ControllerGetVolumeResponse{
		Volume: c.toCSIVolume(v), Status: &csi.ControllerGetVolumeResponse_VolumeStatus{PublishedNodeIds: v.AttachedNodes()},
	}, nil
}
