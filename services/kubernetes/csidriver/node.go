package csidriver

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

// VolumeReader reads volumes through the node-wide mount.
type VolumeReader interface {
	// OpenData opens a volume's data directory. It first checks that the mount is alive and that the directory belongs
	// to the volume.
	OpenData(ctx context.Context, name, id string) (*os.File, error)
	Quota(ctx context.Context, name, id string) (volume.Quota, error)
	// OpenDirectory and DirectoryQuota are the equivalents for directories that are not volumes.
	OpenDirectory(ctx context.Context, path string) (*os.File, error)
	DirectoryQuota(ctx context.Context, path string) (volume.Quota, error)
}

// Mounter creates and removes bind mounts below kubelet's directory. All methods return by their deadline.
type Mounter interface {
	// Bind bind-mounts the open directory source at target with the given mount_setattr(2) attributes. The parent
	// directory of target must exist.
	Bind(ctx context.Context, source *os.File, target string, attributes uint64) error
	// Unmount unmounts target and verifies that nothing is left mounted there. It is idempotent.
	Unmount(ctx context.Context, target string) error
	// Remove removes target, which must be an empty directory and not a mount point. It is idempotent.
	Remove(ctx context.Context, target string) error
	// List returns the mounts below kubelet's directory.
	List() ([]Mount, error)
}

// Mount describes a mount below kubelet's directory.
type Mount struct {
	// Path is the mount point. Root is the mounted directory, relative to the MooseFS root.
	Path, Root string
	// PerVolume is set for a bind mount from a per-volume mount rather than from the node-wide mount.
	PerVolume bool
	// Stale is set if the source mount no longer exists on this node because mfsmount was restarted.
	Stale bool
	// ReadOnly is set if the mount point itself is read-only.
	ReadOnly bool
}

// VolumeMounts manages the per-volume mounts of mode MountVolume, which survive antlerd restarts. All methods return
// by their deadline.
type VolumeMounts interface {
	// Ensure creates the volume's mount with the given mfsmount options if it does not exist, and waits until it is
	// alive.
	Ensure(ctx context.Context, name, id string, options []string) error
	// Open opens the root of a mount that Ensure created. It first checks that the mount is alive and belongs to the
	// volume.
	Open(ctx context.Context, name, id string) (*os.File, error)
	// Remove unmounts the volume and verifies that the mount is gone. It is idempotent.
	Remove(ctx context.Context, id string) error
}

// Attacher records and removes attachments on the active node. It is a client of the CSI controller service.
type Attacher interface {
	ControllerPublishVolume(ctx context.Context, r *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error)
	ControllerUnpublishVolume(ctx context.Context, r *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error)
}

// NodeServer implements the CSI node service.
type NodeServer struct {
	csi.UnimplementedNodeServer

	// Name is this node's name in the cluster. Cluster is the cluster ID.
	Name, Cluster string
	// Password is the password that MooseFS requires from every client (cluster.password).
	Password string
	// KubeletDir is kubelet's directory. Every staging and target path must be below it.
	KubeletDir   string
	Reader       VolumeReader
	Mounter      Mounter
	VolumeMounts VolumeMounts
	Attacher     Attacher
	MaxVolumes   int

	// inFlight tracks the volumes that have an operation in progress.
	inFlight inFlight
}

// NodeGetCapabilities implements csi.NodeServer.
func (n *NodeServer) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	out := &csi.NodeGetCapabilitiesResponse{}

	for _, rpc := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_EXPAND_VOLUME,
		csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		csi.NodeServiceCapability_RPC_GET_VOLUME_HEALTH,
		csi.NodeServiceCapability_RPC_GET_STORAGE_HEALTH,
	} {
		out.Capabilities = append(out.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: rpc}},
		})
	}

	return out, nil
}

// NodeGetInfo implements csi.NodeServer.
func (n *NodeServer) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{
		NodeId: n.Name, MaxVolumesPerNode: int64(n.MaxVolumes), AccessibleTopology: clusterTopology(n.Cluster),
	}, nil
}

// volumeRoot returns the MooseFS path of a volume's data. /proc/self/mountinfo reports the same path for a bind mount
// of the volume, unless the volume is renamed.
func volumeRoot(name string) string { return volume.PathOf(name) }

// mountAt returns the topmost mount at path, and whether there is one.
func (n *NodeServer) mountAt(path string) (Mount, bool, error) {
	mounts, err := n.Mounter.List()
	if err != nil {
		return Mount{}, false, status.Errorf(codes.Internal, "list mounts: %v", err)
	}

	// Later mounts cover earlier ones.
	for _, m := range slices.Backward(mounts) {
		if m.Path == path {
			return m, true, nil
		}
	}

	return Mount{}, false, nil
}

// NodeGetVolumeStats implements csi.NodeServer. It reports the usage that counts against the quota, so it does not
// walk the directory tree.
func (n *NodeServer) NodeGetVolumeStats(ctx context.Context, r *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	q, err := n.mountedQuota(ctx, r.GetVolumeId(), r.GetVolumePath())
	if err != nil {
		return nil, err
	}

	usage := []*csi.VolumeUsage{newUsage(csi.VolumeUsage_BYTES, q.Used, q.Limit)}

	// Without an inode limit there is no total to report.
	if q.InodeLimit > 0 {
		usage = append(usage, newUsage(csi.VolumeUsage_INODES, q.UsedInodes, q.InodeLimit))
	}

	return &csi.NodeGetVolumeStatsResponse{Usage: usage}, nil
}

func newUsage(unit csi.VolumeUsage_Unit, used, limit uint64) *csi.VolumeUsage {
	// A directory may have no quota.
	if limit == 0 {
		return &csi.VolumeUsage{Unit: unit, Used: int64(used)}
	}

	used = min(used, limit)

	return &csi.VolumeUsage{Unit: unit, Total: int64(limit), Used: int64(used), Available: int64(limit - used)}
}

// mountedQuota returns the quota of a volume or directory, which must be mounted at path.
func (n *NodeServer) mountedQuota(ctx context.Context, id, path string) (volume.Quota, error) {
	if id == "" {
		return volume.Quota{}, invalid("volume_id is required")
	}

	if path == "" {
		return volume.Quota{}, invalid("volume_path is required")
	}

	m, found, err := n.mountAt(path)
	if err != nil {
		return volume.Quota{}, err
	}

	h, err := parseHandleField("volume_id", id)
	if err != nil {
		return n.directoryQuota(ctx, m, err)
	}

	if !found || m.Root != volumeRoot(h.Name) {
		return volume.Quota{}, status.Errorf(codes.NotFound, "volume_path: volume %s is not mounted at %.300q", h.Name, path)
	}

	q, err := n.Reader.Quota(ctx, h.Name, h.ID)

	return q, toStatus(err)
}

// directoryQuota returns the quota of a mount whose volume ID is not a volume handle. It returns err if m is not a
// mount of a valid directory either.
func (n *NodeServer) directoryQuota(ctx context.Context, m Mount, err error) (volume.Quota, error) {
	q, quotaErr := n.Reader.DirectoryQuota(ctx, m.Root)
	if errors.Is(quotaErr, volume.ErrInvalid) {
		return volume.Quota{}, err
	}

	return q, toStatus(quotaErr)
}

// NodeExpandVolume implements csi.NodeServer. A quota takes effect immediately, so it only reports the current size.
func (n *NodeServer) NodeExpandVolume(ctx context.Context, r *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	q, err := n.mountedQuota(ctx, r.GetVolumeId(), r.GetVolumePath())
	if err != nil {
		return nil, err
	}

	return &csi.NodeExpandVolumeResponse{CapacityBytes: int64(q.Limit)}, nil
}

// NodeGetVolumeHealth implements csi.NodeServer.
func (n *NodeServer) NodeGetVolumeHealth(ctx context.Context, r *csi.NodeGetVolumeHealthRequest) (*csi.NodeGetVolumeHealthResponse, error) {
	h, err := parseHandleField("volume_id", r.GetVolumeId())
	if err != nil {
		return nil, err
	}

	out := &csi.VolumeHealth{VolumeId: r.GetVolumeId()}

	add := func(reason, message string) {
		out.HealthStatuses = append(out.HealthStatuses, &csi.VolumeHealth_VolumeHealthEntry{
			Status: csi.VolumeHealthErrorType_INACCESSIBLE, Reason: reason, Message: message,
		})
	}

	mounts, err := n.Mounter.List()
	if err != nil {
		return nil, status.Errorf(codes.Internal, "list mounts: %v", err)
	}

	if slices.ContainsFunc(mounts, func(m Mount) bool { return m.Stale && m.Root == volumeRoot(h.Name) }) {
		add("StaleMount", "mfsmount was restarted after the pod started: restart the pod")
	}

	mode := MountShared
	if slices.ContainsFunc(mounts, func(m Mount) bool { return m.PerVolume && m.Root == volumeRoot(h.Name) }) {
		mode = MountVolume
	}

	data, err := n.openSource(ctx, mountSource{volume: h}, mode)
	if err != nil {
		add("NotReachable", status.Convert(err).Message())
	} else {
		_ = data.Close()
	}

	return &csi.NodeGetVolumeHealthResponse{VolumeHealth: out}, nil
}

// healthTimeout is how long a storage health check waits for the mount to respond.
const healthTimeout = 2 * time.Second

// NodeGetStorageHealth implements csi.NodeServer.
func (n *NodeServer) NodeGetStorageHealth(ctx context.Context, _ *csi.NodeGetStorageHealthRequest) (*csi.NodeGetStorageHealthResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()

	// The name is arbitrary: NotFound shows that the mount responds.
	_, err := n.Reader.OpenData(ctx, "none", "")
	if status.Code(toStatus(err)) == codes.NotFound {
		return &csi.NodeGetStorageHealthResponse{}, nil
	}

	return &csi.NodeGetStorageHealthResponse{BackendHealth: []*csi.NodeGetStorageHealthResponse_StorageBackendHealth{{
		Status: csi.StorageHealthErrorType_STORAGE_UNREACHABLE, Reason: "NotReachable", Message: toStatus(err).Error(),
	}}}, nil
}
