//go:build vm

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/api/config"
	"antler/qemu-tests/lab"
)

// driver is a client of one machine's CSI driver. It uses the access network, which is never partitioned.
type driver struct {
	*testCase
	csi.ControllerClient
	csi.NodeClient

	machine *lab.Machine
	// class holds additional StorageClass parameters, which are also passed as the persistent volume's attributes.
	class map[string]string
}

func (k *testCase) driver(m *lab.Machine) *driver {
	conn, err := k.cluster.Dial(m)
	k.must(err)
	k.Cleanup(func() { conn.Close() })

	return &driver{testCase: k, ControllerClient: csi.NewControllerClient(conn), NodeClient: csi.NewNodeClient(conn), machine: m}
}

func capability(mode csi.VolumeCapability_AccessMode_Mode) *csi.VolumeCapability {
	return &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode},
	}
}

const rwo = csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER

// retry repeats a call while it returns a retryable error, as Kubernetes does.
func retry[T any](ctx context.Context, call func(context.Context) (T, error)) (T, error) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()

	for {
		response, err := call(ctx)

		switch status.Code(err) {
		case codes.Unavailable, codes.Aborted, codes.DeadlineExceeded:
		default:
			return response, err
		}

		select {
		case <-ctx.Done():
			return response, errors.Join(ctx.Err(), err)
		case <-ticker.C:
		}
	}
}

// create creates a volume, as a copy of source if that is not nil.
func (d *driver) create(name string, size int64, source *csi.VolumeContentSource) string {
	d.Helper()

	handle, err := d.tryCreate(name, size, source)
	d.must(err)

	return handle
}

// tryCreate is like create but returns the error, so that other goroutines can call it.
func (d *driver) tryCreate(name string, size int64, source *csi.VolumeContentSource) (string, error) {
	parameters := map[string]string{"archiveTime": "1h"}
	maps.Copy(parameters, d.class)

	created, err := retry(d.ctx, func(ctx context.Context) (*csi.CreateVolumeResponse, error) {
		return d.CreateVolume(ctx, &csi.CreateVolumeRequest{
			Name: name, VolumeCapabilities: []*csi.VolumeCapability{capability(rwo)},
			CapacityRange: &csi.CapacityRange{RequiredBytes: size}, VolumeContentSource: source,
			Parameters: parameters,
		})
	})

	return created.GetVolume().GetVolumeId(), err
}

// podPaths returns the staging path and the target path of a pod's volume.
func podPaths(pod string) (staging, target string) {
	dir := filepath.Join(config.DefaultKubeletDir, "pods", pod)

	return filepath.Join(dir, "staging"), filepath.Join(dir, "volume")
}

func (d *driver) stage(handle, pod string) error {
	staging, target := podPaths(pod)

	// Create the directories, as kubelet does.
	_, err := d.machine.Console().Run(d.ctx, fmt.Sprintf("mkdir -p %s %s", staging, filepath.Dir(target)))
	d.must(err)

	_, err = retry(d.ctx, func(ctx context.Context) (*csi.NodeStageVolumeResponse, error) {
		return d.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{VolumeId: handle, StagingTargetPath: staging, VolumeCapability: capability(rwo), VolumeContext: d.class})
	})

	return err
}

// mount stages and publishes a volume, and returns the target path.
func (d *driver) mount(handle, pod string) string {
	d.Helper()
	d.must(d.stage(handle, pod))

	staging, target := podPaths(pod)

	_, err := retry(d.ctx, func(ctx context.Context) (*csi.NodePublishVolumeResponse, error) {
		return d.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{
			VolumeId: handle, StagingTargetPath: staging, TargetPath: target, VolumeCapability: capability(rwo), VolumeContext: d.class,
		})
	})
	d.must(err)

	return target
}

func (d *driver) unmount(handle, pod string) {
	d.Helper()

	staging, target := podPaths(pod)

	_, err := retry(d.ctx, func(ctx context.Context) (*csi.NodeUnpublishVolumeResponse, error) {
		return d.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: handle, TargetPath: target})
	})
	d.must(err)

	_, err = retry(d.ctx, func(ctx context.Context) (*csi.NodeUnstageVolumeResponse, error) {
		return d.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: handle, StagingTargetPath: staging})
	})
	d.must(err)
}

func (d *driver) remove(handle string) {
	d.Helper()

	_, err := retry(d.ctx, func(ctx context.Context) (*csi.DeleteVolumeResponse, error) {
		return d.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: handle})
	})
	d.must(err)
}
