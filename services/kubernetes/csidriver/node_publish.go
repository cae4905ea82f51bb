package csidriver

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// inFlight allows one operation per volume at a time. A concurrent call fails with Aborted, as CSI specifies, rather
// than wait behind a hung mount.
type inFlight struct {
	mu  sync.Mutex
	ids map[string]bool
}

func (f *inFlight) begin(id string) (func(), error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.ids[id] {
		return nil, status.Errorf(codes.Aborted, "an operation on volume %s is already in progress: retry later", id)
	}

	if f.ids == nil {
		f.ids = map[string]bool{}
	}

	f.ids[id] = true

	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()

		delete(f.ids, id)
	}, nil
}

// checkPath requires a clean absolute path below kubelet's directory. Symlinks are rejected later, when the path is
// opened.
func (n *NodeServer) checkPath(field, path string) error {
	switch {
	case path == "":
		return invalid("%s is required", field)
	case strings.ContainsRune(path, 0) || !filepath.IsAbs(path) || filepath.Clean(path) != path:
		return invalid("%s: %.300q is not a clean absolute path", field, path)
	case !strings.HasPrefix(path, strings.TrimSuffix(n.KubeletDir, "/")+"/"):
		return invalid("%s: %.300q is not below kubelet's directory %s (cluster.kubernetes.kubeletDir)", field, path, n.KubeletDir)
	}

	return nil
}

// NodeStageVolume implements csi.NodeServer. It records the attachment before it mounts, so that a second node cannot
// stage a single-node volume.
func (n *NodeServer) NodeStageVolume(ctx context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	src, want, done, err := n.beginMount("staging_target_path", r.GetStagingTargetPath(), r)
	if err != nil {
		return nil, err
	}
	defer done()

	if err := n.checkSecrets(r.GetSecrets()); err != nil {
		return nil, err
	}

	if src.path != "" {
		return &csi.NodeStageVolumeResponse{}, n.bind(ctx, src, want.mode, r.GetStagingTargetPath(), 0)
	}

	_, err = n.Attacher.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
		VolumeId: r.GetVolumeId(), NodeId: n.Name, VolumeCapability: r.GetVolumeCapability(), VolumeContext: r.GetVolumeContext(),
	})
	if err != nil {
		return nil, err
	}

	err = n.checkPublishedMode(src, want.mode, r.GetStagingTargetPath())
	if err == nil {
		err = n.ensureVolumeMount(ctx, src.volume, want)
	}

	if err == nil {
		// Mount attributes apply only to the pod's bind mount. The staging mount always comes from the node-wide
		// mount: kubelet does not unstage a directory that is also mounted outside kubelet's directory, and a
		// per-volume mount is.
		err = n.bind(ctx, src, MountShared, r.GetStagingTargetPath(), 0)
	}

	if err != nil {
		return nil, n.rollbackStage(ctx, src.volume, err)
	}

	return &csi.NodeStageVolumeResponse{}, nil
}

// rollbackStage removes the attachment after a failed stage, unless the volume is mounted elsewhere on this node.
// Kubelet need not unstage a volume that was never staged, and a leftover attachment would keep all other nodes from
// staging a single-node volume. After a retryable error the attachment stays, because kubelet then retries or
// unstages. rollbackStage returns err.
func (n *NodeServer) rollbackStage(ctx context.Context, h Handle, err error) error {
	switch status.Code(err) {
	case codes.Unavailable, codes.Aborted, codes.DeadlineExceeded, codes.Canceled, codes.ResourceExhausted:
		return err
	default:
	}

	mounts, listErr := n.Mounter.List()
	if listErr != nil || slices.ContainsFunc(mounts, func(m Mount) bool { return m.Root == volumeRoot(h.Name) }) {
		return err
	}

	detachErr := n.VolumeMounts.Remove(ctx, h.ID)
	if detachErr == nil {
		_, detachErr = n.Attacher.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: h.String(), NodeId: n.Name})
	}

	if detachErr != nil {
		return status.Errorf(status.Code(err), "%s; removing this node's attachment also failed: %v", status.Convert(err).Message(), detachErr)
	}

	return err
}

// volumeRequest is the common part of the NodeStageVolume and NodePublishVolume requests.
type volumeRequest interface {
	GetVolumeId() string
	GetVolumeCapability() *csi.VolumeCapability
	GetVolumeContext() map[string]string
}

// beginMount validates a stage or publish request and marks the volume as in flight. The caller must call the returned
// function when it has finished.
func (n *NodeServer) beginMount(field, path string, r volumeRequest) (mountSource, mountRequest, func(), error) {
	if r.GetVolumeId() == "" {
		return mountSource{}, mountRequest{}, nil, invalid("volume_id is required")
	}

	if err := n.checkPath(field, path); err != nil {
		return mountSource{}, mountRequest{}, nil, err
	}

	attributes, err := parseVolumeAttributes(r.GetVolumeContext())
	if err != nil {
		return mountSource{}, mountRequest{}, nil, err
	}

	want, err := checkCapability("volume_capability", r.GetVolumeCapability(), attributes.mode)
	if err != nil {
		return mountSource{}, mountRequest{}, nil, err
	}

	src, err := parseMountSource(r.GetVolumeId(), attributes)
	if err != nil {
		return mountSource{}, mountRequest{}, nil, err
	}

	done, err := n.inFlight.begin(r.GetVolumeId())

	return src, want, done, err
}

// bind bind-mounts the volume or directory at path. It is idempotent, and replaces a stale mount.
func (n *NodeServer) bind(ctx context.Context, src mountSource, mode MountMode, path string, attributes uint64) error {
	// Open the source even if it is already mounted: this verifies the volume's identity and that the session is
	// alive.
	source, err := n.openSource(ctx, src, mode)
	if err != nil {
		return err
	}
	defer source.Close()

	m, found, err := n.mountAt(path)
	if err != nil {
		return err
	}

	if found && !m.Stale && m.Root == src.root() {
		if readOnly := attributes&unix.MOUNT_ATTR_RDONLY != 0; m.ReadOnly != readOnly {
			return status.Errorf(codes.AlreadyExists, "%s is already mounted at %s with readonly=%t: unmount it first", src, path, m.ReadOnly)
		}

		return checkMountMode(m, src, mode)
	}

	if found && !m.Stale {
		return status.Errorf(codes.AlreadyExists, "%s is already a mount point of %s", path, m.Root)
	}

	if found {
		if err := n.Mounter.Unmount(ctx, path); err != nil {
			return status.Errorf(codes.Internal, "unmount stale mount at %s: %v", path, err)
		}
	}

	if err := n.Mounter.Bind(ctx, source, path, attributes); err != nil {
		return status.Errorf(codes.Internal, "bind %s to %s: %v", src, path, err)
	}

	return nil
}

// NodeUnstageVolume implements csi.NodeServer. It removes this node's attachment only after it has verified the
// unmount.
func (n *NodeServer) NodeUnstageVolume(ctx context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	done, err := n.unmount(ctx, r.GetVolumeId(), "staging_target_path", r.GetStagingTargetPath())
	if err != nil {
		return nil, err
	}
	defer done()

	h, err := ParseHandle(r.GetVolumeId())
	if err != nil {
		// The ID refers to a directory or to nothing, so there is no attachment to remove.
		return &csi.NodeUnstageVolumeResponse{}, nil //nolint:nilerr // see above
	}

	if err := n.removeVolumeMount(ctx, h); err != nil {
		return nil, err
	}

	_, err = n.Attacher.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: r.GetVolumeId(), NodeId: n.Name})

	return &csi.NodeUnstageVolumeResponse{}, err
}

// NodeUnpublishVolume implements csi.NodeServer.
func (n *NodeServer) NodeUnpublishVolume(ctx context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	done, err := n.unmount(ctx, r.GetVolumeId(), "target_path", r.GetTargetPath())
	if err != nil {
		return nil, err
	}
	defer done()

	if err := n.Mounter.Remove(ctx, r.GetTargetPath()); err != nil {
		return nil, status.Errorf(codes.Internal, "remove %s: %v", r.GetTargetPath(), err)
	}

	return &csi.NodeUnpublishVolumeResponse{}, nil
}

func (n *NodeServer) unmount(ctx context.Context, id, field, path string) (func(), error) {
	if id == "" {
		return nil, invalid("volume_id is required")
	}

	if err := n.checkPath(field, path); err != nil {
		return nil, err
	}

	done, err := n.inFlight.begin(id)
	if err != nil {
		return nil, err
	}

	if err := n.Mounter.Unmount(ctx, path); err != nil {
		done()

		return nil, status.Errorf(codes.Internal, "unmount %s: %v", path, err)
	}

	return done, nil
}

// NodePublishVolume implements csi.NodeServer.
func (n *NodeServer) NodePublishVolume(ctx context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	src, want, done, err := n.beginMount("target_path", r.GetTargetPath(), r)
	if err != nil {
		return nil, err
	}
	defer done()

	// The CSI specification prescribes this code ("NodePublishVolume Errors").
	if r.GetStagingTargetPath() == "" {
		return nil, status.Error(codes.FailedPrecondition, "staging_target_path is required: call NodeStageVolume first")
	}

	if err := n.checkPath("staging_target_path", r.GetStagingTargetPath()); err != nil {
		return nil, err
	}

	if err := n.checkStaged(src, r.GetStagingTargetPath()); err != nil {
		return nil, err
	}

	if want.singlePath {
		if err := n.checkSinglePath(src, r); err != nil {
			return nil, err
		}
	}

	if r.GetReadonly() {
		want.attributes |= unix.MOUNT_ATTR_RDONLY
	}

	return &csi.NodePublishVolumeResponse{}, n.bind(ctx, src, want.mode, r.GetTargetPath(), want.attributes)
}

// checkStaged rejects a volume that is not staged at path, because no attachment is recorded for it.
func (n *NodeServer) checkStaged(src mountSource, path string) error {
	m, found, err := n.mountAt(path)
	if err != nil {
		return err
	}

	if !found || m.Root != src.root() {
		return status.Errorf(codes.FailedPrecondition, "%s is not staged at %s", src, path)
	}

	return nil
}

// checkSinglePath rejects a second target path for a volume that allows only one.
func (n *NodeServer) checkSinglePath(src mountSource, r *csi.NodePublishVolumeRequest) error {
	mounts, err := n.Mounter.List()
	if err != nil {
		return status.Errorf(codes.Internal, "list mounts: %v", err)
	}

	for _, m := range mounts {
		if m.Root == src.root() && m.Path != r.GetStagingTargetPath() && m.Path != r.GetTargetPath() {
			return status.Errorf(codes.FailedPrecondition, "%s is limited to one pod and is already mounted at %s", src, m.Path)
		}
	}

	return nil
}
