package csidriver

import (
	"context"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"antler/services/volume"
)

// ControllerGetVolumeHealth implements csi.ControllerServer. A successful lookup shows that mfsmaster responds and
// that the volume's marker is readable. Chunk availability is part of cluster health, which `antlerctl status`
// reports.
func (c *ControllerServer) ControllerGetVolumeHealth(ctx context.Context, r *csi.ControllerGetVolumeHealthRequest) (*csi.ControllerGetVolumeHealthResponse, error) {
	v, err := c.findVolumeByID(ctx, r.GetVolumeId())
	if err != nil {
		return nil, err
	}

	return &csi.ControllerGetVolumeHealthResponse{VolumeHealth: c.volumeHealth(v)}, nil
}

// nearlyFullPercent is the quota usage at which a volume is reported as degraded, because the next write may fail.
const nearlyFullPercent = 95

func (c *ControllerServer) volumeHealth(v volume.Volume) *csi.VolumeHealth {
	out := &csi.VolumeHealth{VolumeId: Handle{v.Name, v.ID}.String()}

	if v.Used >= v.Size/100*nearlyFullPercent {
		out.HealthStatuses = append(out.HealthStatuses, &csi.VolumeHealth_VolumeHealthEntry{
			Status: csi.VolumeHealthErrorType_DEGRADED, Reason: "NearlyFull",
			Message: "the volume's quota is nearly exhausted and writes will fail: expand the volume",
		})
	}

	return out
}

// ControllerListVolumeHealth implements csi.ControllerServer. It lists only unhealthy volumes.
func (c *ControllerServer) ControllerListVolumeHealth(ctx context.Context, r *csi.ControllerListVolumeHealthRequest) (*csi.ControllerListVolumeHealthResponse, error) {
	if err := c.requireActive(); err != nil {
		return nil, err
	}

	all, err := c.Volumes.List(ctx)
	if err != nil {
		return nil, toStatus(err)
	}

	healthy := func(v volume.Volume) bool { return len(c.volumeHealth(v).GetHealthStatuses()) == 0 }

	page, next, err := paginate(slices.DeleteFunc(all, healthy), func(v volume.Volume) string { return v.Name }, r.GetStartingToken(), r.GetMaxEntries())
	if err != nil {
		return nil, err
	}

	out := &csi.ControllerListVolumeHealthResponse{NextToken: next}
	for _, v := range page {
		out.Entries = append(out.Entries, c.volumeHealth(v))
	}

	return out, nil
}
