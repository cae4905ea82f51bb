package csidriver

import (
	"context"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

// RemoteClient calls the CSI controller service on the active node.
type RemoteClient struct{ Client csi.ControllerClient }

// remoteTimeout limits each call. Kubelet retries after an error.
const remoteTimeout = 30 * time.Second

// ControllerPublishVolume implements Attacher.
func (r RemoteClient) ControllerPublishVolume(ctx context.Context, in *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()

	return r.Client.ControllerPublishVolume(ctx, in)
}

// ListVolumes implements VolumeLister.
func (r RemoteClient) ListVolumes(ctx context.Context, in *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()

	return r.Client.ListVolumes(ctx, in)
}

// ControllerUnpublishVolume implements Attacher.
func (r RemoteClient) ControllerUnpublishVolume(ctx context.Context, in *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()

	return r.Client.ControllerUnpublishVolume(ctx, in)
}
