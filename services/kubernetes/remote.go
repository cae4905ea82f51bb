package kubernetes

import (
	"context"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

// RemoteClient calls the CSI controller service on the active node.
type Remote struct{ Controller csi.ControllerClient }

// remoteTimeout limits each call. Kubelet retries after an error.
const remoteTimeout = 30 * time.Second

// ControllerPublishVolume implements Attacher.
func (r Remote) ControllerPublishVolume(ctx context.Context, in *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()

	return r.Controller.ControllerPublishVolume(ctx, in)
}

// ListVolumes implements VolumeLister.
func (r Remote) ListVolumes(ctx context.Context, in *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()

	return r.Controller.ListVolumes(ctx, in)
}

// ControllerUnpublishVolume implements Attacher.
func (r Remote) ControllerUnpublishVolume(ctx context.Context, in *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()

	return r.Controller.ControllerUnpublishVolume(ctx, in)
}
