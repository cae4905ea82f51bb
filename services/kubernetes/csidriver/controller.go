package csidriver

import (
	"context"
	"maps"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

// VolumeStore manages the cluster's volumes and snapshots. *volume.Store implements it.
type VolumeStore interface {
	Create(ctx context.Context, spec volume.Spec) (volume.Volume, error)
	Get(ctx context.Context, name string) (volume.Volume, error)
	List(ctx context.Context) ([]volume.Volume, error)
	Expand(ctx context.Context, name string, size uint64) (volume.Volume, error)
	Modify(ctx context.Context, name, id string, m volume.Modification) (volume.Volume, error)
	SetClaim(ctx context.Context, name, id string, claim volume.Claim) error
	DeleteDetached(ctx context.Context, name, id string, keep time.Duration) (volume.Archived, error)
	Attach(ctx context.Context, name, id, node string, use volume.Attachment) (volume.Volume, error)
	Detach(ctx context.Context, name, id, node string) (volume.Volume, error)
	Capacity(ctx context.Context) (uint64, error)

	CreateSnapshot(ctx context.Context, name, volumeName, id string, labels map[string]string) (volume.Snapshot, error)
	DeleteSnapshot(ctx context.Context, name, id string) error
	ListSnapshots(ctx context.Context) ([]volume.Snapshot, error)
	CreateSnapshotGroup(ctx context.Context, name string, volumes []volume.Source) ([]volume.Snapshot, error)
	DeleteSnapshotGroup(ctx context.Context, name, id string) error
}

// ControllerServer implements the CSI controller service. It executes calls only on the active node.
type ControllerServer struct {
	csi.UnimplementedControllerServer

	Volumes VolumeStore
	// Cluster is the cluster ID, which identifies the cluster's nodes in the CSI topology.
	Cluster string
	// Nodes are the names of the cluster members that may attach volumes.
	Nodes []string
	// CheckLease returns an error while this node is not allowed to make changes.
	CheckLease func() error
	// IsDead reports whether the quorum has recorded a node as dead. A dead node loses its attachments and cannot
	// attach volumes until it contacts the quorum again. If IsDead is nil, no node is ever dead.
	IsDead func(node string) bool
	// DefaultCopies is the cluster's default number of copies.
	DefaultCopies int
	// MaxVolumes is the maximum number of volumes attached to one node. 0 means unlimited.
	MaxVolumes int
}

// defaultSize is the size in bytes of a volume whose request specifies none.
const defaultSize = 1 << 30

// ControllerGetCapabilities implements csi.ControllerServer.
func (c *ControllerServer) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	out := &csi.ControllerGetCapabilitiesResponse{}

	for _, rpc := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME,
		csi.ControllerServiceCapability_RPC_PUBLISH_READONLY,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES_PUBLISHED_NODES,
		csi.ControllerServiceCapability_RPC_GET_CAPACITY,
		csi.ControllerServiceCapability_RPC_GET_VOLUME,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		csi.ControllerServiceCapability_RPC_GET_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_MODIFY_VOLUME,
		csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		csi.ControllerServiceCapability_RPC_GET_VOLUME_HEALTH,
		csi.ControllerServiceCapability_RPC_LIST_VOLUME_HEALTH,
	} {
		out.Capabilities = append(out.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: rpc}},
		})
	}

	return out, nil
}

// requireActive returns Unavailable unless this is the active node.
func (c *ControllerServer) requireActive() error {
	if err := c.CheckLease(); err != nil {
		return status.Errorf(codes.Unavailable, "this node is not the active node, retry later: %v", err)
	}

	return nil
}

// CreateVolume implements csi.ControllerServer. It is idempotent by name.
func (c *ControllerServer) CreateVolume(ctx context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	spec, parameters, err := c.parseCreateRequest(r)
	if err != nil {
		return nil, err
	}

	if err := c.checkTopology(r.GetAccessibilityRequirements()); err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	if spec.Size == 0 {
		spec.Size, err = c.sourceSize(ctx, spec.Source, r.GetCapacityRange())
		if err != nil {
			return nil, err
		}
	}

	claim := volume.Claim{Namespace: r.GetParameters()[paramNamespace], Name: r.GetParameters()[paramClaim]}
	claim.AddTo(spec.Labels)

	created, err := c.Volumes.Create(ctx, spec)
	if err == nil && claim.Valid() && created.Claim() != claim {
		// An earlier release began this request.
		err = c.Volumes.SetClaim(ctx, created.Name, created.ID, claim)
	}

	if err != nil {
		return nil, toStatus(err)
	}

	out := c.toCSIVolume(created)
	out.ContentSource, out.VolumeContext = r.GetVolumeContentSource(), parameters.volumeContext()

	return &csi.CreateVolumeResponse{Volume: out}, nil
}

// parseCreateRequest validates a CreateVolume request. A size of 0 in the result means the size of the source.
func (c *ControllerServer) parseCreateRequest(r *csi.CreateVolumeRequest) (volume.Spec, Parameters, error) {
	var spec volume.Spec

	if r.GetName() == "" {
		return spec, Parameters{}, invalid("name is required")
	}

	merged, parameters, err := mergedParameters(r)
	if err != nil {
		return spec, parameters, err
	}

	if err := checkCapabilities(r.GetVolumeCapabilities(), parameters.MountMode); err != nil {
		return spec, parameters, err
	}

	spec = volume.Spec{
		Name: safeName(r.GetName()), Copies: parameters.Copies, StorageClass: parameters.StorageClass,
		TrashTime: parameters.TrashTime, InodeLimit: parameters.InodeLimit, Labels: parameters.labels(r.GetName()),
	}

	if len(parameters.Template) > 0 {
		spec.Name, err = parameters.Template.render(merged)
		if err != nil {
			return spec, parameters, invalid("parameters.%s: %v", paramNameTemplate, err)
		}
	}

	spec.Source, err = parseContentSource(r.GetVolumeContentSource())
	if err != nil {
		return spec, parameters, err
	}

	spec.Size, err = chooseSize(r.GetCapacityRange(), spec.Source != volume.Source{})

	return spec, parameters, err
}

// mergedParameters overlays the StorageClass parameters with those of the VolumeAttributesClass. It returns the result
// both raw and parsed.
func mergedParameters(r *csi.CreateVolumeRequest) (map[string]string, Parameters, error) {
	merged := maps.Clone(r.GetParameters())
	if merged == nil {
		merged = map[string]string{}
	}

	if _, err := parseMutable(r.GetMutableParameters()); err != nil {
		return nil, Parameters{}, err
	}

	maps.Copy(merged, r.GetMutableParameters())

	parameters, err := ParseParameters("parameters", merged)
	if err != nil {
		return nil, Parameters{}, invalid("%v", err)
	}

	return merged, parameters, nil
}

// parseMutable parses the parameters of a VolumeAttributesClass.
func parseMutable(parameters map[string]string) (Parameters, error) {
	out, err := ParseParameters("mutable_parameters", parameters)
	if err == nil {
		err = out.checkMutable("mutable_parameters")
	}

	if err != nil {
		return out, invalid("%v", err)
	}

	return out, nil
}

func parseContentSource(s *csi.VolumeContentSource) (volume.Source, error) {
	switch {
	case s.GetSnapshot() != nil:
		h, err := parseHandleField("volume_content_source.snapshot.snapshot_id", s.GetSnapshot().GetSnapshotId())

		return volume.Source{Snapshot: h.Name, ID: h.ID}, err
	case s.GetVolume() != nil:
		h, err := parseHandleField("volume_content_source.volume.volume_id", s.GetVolume().GetVolumeId())

		return volume.Source{Volume: h.Name, ID: h.ID}, err
	case s != nil:
		return volume.Source{}, invalid("volume_content_source: must specify a snapshot or a volume")
	default:
		return volume.Source{}, nil
	}
}

// chooseSize picks a size within the capacity range. If the range requires no size, it returns 0 for a copy and the
// default size for an empty volume.
func chooseSize(r *csi.CapacityRange, isCopy bool) (uint64, error) {
	required, limit := r.GetRequiredBytes(), r.GetLimitBytes()

	switch {
	case required < 0 || limit < 0:
		return 0, invalid("capacity_range: must not be negative")
	case limit > 0 && limit < required:
		return 0, invalid("capacity_range: the limit of %d bytes is less than the required %d bytes", limit, required)
	case required > volume.MaxSize || limit > 0 && limit < volume.MinSize:
		return 0, status.Errorf(codes.OutOfRange, "capacity_range: the volume size must be between %d and %d bytes", uint64(volume.MinSize), uint64(volume.MaxSize))
	case required > 0:
		return max(uint64(required), volume.MinSize), nil
	case isCopy:
		return 0, nil
	case limit > 0:
		return min(uint64(limit), defaultSize), nil
	default:
		return defaultSize, nil
	}
}

// sourceSize returns the size of the source volume or snapshot. It fails if that size exceeds the limit of r.
func (c *ControllerServer) sourceSize(ctx context.Context, source volume.Source, r *csi.CapacityRange) (uint64, error) {
	var size uint64

	if source.Volume != "" {
		v, err := c.Volumes.Get(ctx, source.Volume)
		if err != nil {
			return 0, toStatus(err)
		}

		size = v.Size
	} else {
		s, err := c.findSnapshot(ctx, Handle{source.Snapshot, source.ID})
		if err != nil {
			return 0, err
		}

		size = s.Size
	}

	if limit := r.GetLimitBytes(); limit > 0 && uint64(limit) < size {
		return 0, status.Errorf(codes.OutOfRange, "capacity_range: the source size of %d bytes exceeds the limit of %d bytes", size, limit)
	}

	return size, nil
}

// TopologyKey is the node label whose value is the ID of the node's Antler cluster.
const TopologyKey = DriverName + "/cluster"

func (c *ControllerServer) topology() *csi.Topology { return clusterTopology(c.Cluster) }

func clusterTopology(cluster string) *csi.Topology {
	return &csi.Topology{Segments: map[string]string{TopologyKey: cluster}}
}

// checkTopology rejects a topology requirement that no node of this cluster meets.
func (c *ControllerServer) checkTopology(r *csi.TopologyRequirement) error {
	if len(r.GetRequisite()) == 0 {
		return nil
	}

	for _, t := range r.GetRequisite() {
		if cluster, named := t.GetSegments()[TopologyKey]; !named || cluster == c.Cluster {
			return nil
		}
	}

	return status.Errorf(codes.ResourceExhausted, "accessibility_requirements: no requisite topology matches cluster %s", c.Cluster)
}

// toCSIVolume converts a volume to its CSI representation.
func (c *ControllerServer) toCSIVolume(v volume.Volume) *csi.Volume {
	out := &csi.Volume{
		VolumeId: Handle{v.Name, v.ID}.String(), CapacityBytes: int64(v.Size),
		AccessibleTopology: []*csi.Topology{c.topology()},
	}

	switch {
	case v.Source.Volume != "":
		out.ContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
			Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: Handle{v.Source.Volume, v.Source.ID}.String()},
		}}
	case v.Source.Snapshot != "":
		out.ContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: Handle{v.Source.Snapshot, v.Source.ID}.String()},
		}}
	}

	return out
}

// findVolume returns the volume that h identifies.
func (c *ControllerServer) findVolume(ctx context.Context, h Handle) (volume.Volume, error) {
	v, err := c.Volumes.Get(ctx, h.Name)
	if err != nil {
		return v, toStatus(err)
	}

	if v.ID != h.ID {
		return v, status.Errorf(codes.NotFound, "volume %s not found: the current volume named %s has a different ID", h, h.Name)
	}

	return v, nil
}

// DeleteVolume implements csi.ControllerServer. It moves the volume to the archive.
func (c *ControllerServer) DeleteVolume(ctx context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	h, err := parseHandleField("volume_id", r.GetVolumeId())
	if status.Code(err) == codes.NotFound {
		return &csi.DeleteVolumeResponse{}, nil
	}

	if err != nil {
		return nil, err
	}

	if err := c.requireActive(); err != nil {
		return nil, err
	}

	v, err := c.Volumes.Get(ctx, h.Name)
	if err == nil {
		_, err = c.Volumes.DeleteDetached(ctx, h.Name, h.ID, archiveTime(v.Labels))
	}

	return &csi.DeleteVolumeResponse{}, ignoreNotFound(toStatus(err))
}

// FindVolumeHandle returns the handle of the volume that CreateVolume created for name, or "" if there is none.
func (c *ControllerServer) FindVolumeHandle(ctx context.Context, name string) (string, error) {
	all, err := c.Volumes.List(ctx)
	if err != nil {
		return "", toStatus(err)
	}

	for _, v := range all {
		if v.Labels[labelName] == name {
			return Handle{v.Name, v.ID}.String(), nil
		}
	}

	return "", nil
}
