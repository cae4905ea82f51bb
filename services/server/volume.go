package server

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
	"antler/services/health"
	"antler/services/operations"
	"antler/services/operations/apierror"
	"antler/services/volume"
)

// Volumes is the volume store on the active node. Its errors wrap those of package volume, and name the operation.
type Volumes interface {
	Create(ctx context.Context, spec volume.Spec) (volume.Volume, error)
	// Adopt turns an existing directory, given relative to the MooseFS root, into a volume.
	Adopt(ctx context.Context, spec volume.Spec, from string) (volume.Volume, error)
	Get(ctx context.Context, name string) (volume.Volume, error)
	List(ctx context.Context) ([]volume.Volume, error)
	Expand(ctx context.Context, name string, size uint64) (volume.Volume, error)
	Modify(ctx context.Context, name, id string, m volume.Modification) (volume.Volume, error)
	Clone(ctx context.Context, spec volume.Spec) (volume.Volume, error)
	PurgeArchived(ctx context.Context, archived string) error
	// Delete archives the volume for the given time; 0 means 7 days.
	Delete(ctx context.Context, name string, keep time.Duration) (volume.Archived, error)
	// Undelete recovers an archived volume. An empty archive ID selects the latest one of that name.
	Undelete(ctx context.Context, name, archived string) (volume.Volume, error)
	ListArchived(ctx context.Context) ([]volume.Archived, error)
	// Detach removes the node's attachment from the volume with this name and ID.
	Detach(ctx context.Context, name, id, node string) (volume.Volume, error)
}

type volumeService struct {
	antlerv1.UnimplementedVolumeServiceServer
	server *Server
}

func (v *volumeService) store() Volumes { return v.server.options.Volumes }

// Create implements antlerv1.VolumeServiceServer.
func (v *volumeService) Create(ctx context.Context, r *antlerv1.VolumeServiceCreateRequest) (*antlerv1.VolumeServiceCreateResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Create(ctx, r)
	}

	spec, err := specFromAPI(r)
	if err != nil {
		return nil, err
	}

	created, err := v.store().Create(ctx, spec)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.VolumeServiceCreateResponse{Volume: volumeToAPI(created), Warnings: v.warnings(ctx, created)}, nil
}

// warnings returns the warnings for a volume that was created or changed, or none if the view cannot be read.
func (v *volumeService) warnings(ctx context.Context, vol volume.Volume) []string {
	view, err := v.server.observer.View(ctx)
	if err != nil {
		return nil
	}

	return volumeWarnings(vol, view.Space())
}

// volumeWarnings lists the copies and the space that the cluster cannot provide now. Neither is an error: the operator
// may be about to add a chunkserver.
func volumeWarnings(vol volume.Volume, space *antlerv1.Space) []string {
	var out []string

	copies, servers := uint64(max(vol.Copies, 1)), uint64(max(space.GetChunkservers(), space.GetChunkserversExpected()))

	if servers > 0 && copies > servers {
		out = append(out, fmt.Sprintf("%d copies need as many chunkservers, but the cluster has %d: MooseFS keeps %d copies until more are added",
			copies, servers, servers))
		copies = servers
	}

	// The space that the volume already uses is not part of the free space.
	growth := vol.Size - min(vol.Used, vol.Size)

	if space.GetTotalBytes() > 0 && growth > space.GetFreeBytes()/copies {
		out = append(out, fmt.Sprintf("the volume can grow by %.1f GiB (copies: %d), but only %.1f GiB are free: add a chunkserver before it fills up",
			float64(growth)/(1<<30), copies, float64(space.GetFreeBytes())/(1<<30)))
	}

	return out
}

// specFromAPI checks only what is specific to the API. The volume store validates the rest.
func specFromAPI(r *antlerv1.VolumeServiceCreateRequest) (volume.Spec, error) {
	spec := volume.Spec{Name: r.GetName(), Size: r.GetSizeBytes(), InodeLimit: r.GetInodeLimit(), Copies: int(r.GetCopies()), StorageClass: r.GetStorageClass()}

	trash, err := trashFromAPI(r.GetTrashTime())
	if err != nil {
		return spec, err
	}

	spec.TrashTime = trash

	return spec, checkSize(r.GetSizeBytes())
}

// trashFromAPI converts the trash time, and returns nil if it is unset.
func trashFromAPI(d *durationpb.Duration) (*time.Duration, error) {
	if d == nil {
		return nil, nil
	}

	if !wholeSeconds(d) {
		return nil, apierror.BadField("trash_time", "must be a whole number of seconds, 0 or more")
	}

	trash := d.AsDuration()

	return &trash, nil
}

func checkSize(size uint64) error {
	if size < volume.MinSize || size > volume.MaxSize {
		return apierror.BadField("size_bytes", fmt.Sprintf("%d is not between 1 MiB and 1 EiB", size))
	}

	return nil
}

func wholeSeconds(d *durationpb.Duration) bool {
	return d.CheckValid() == nil && d.Nanos == 0 && d.Seconds >= 0
}

func volumeToAPI(v volume.Volume) *antlerv1.Volume {
	return &antlerv1.Volume{
		Name: v.Name, Id: v.ID, SizeBytes: v.Size, UsedBytes: v.Used, Copies: uint32(v.Copies), StorageClass: v.StorageClass,
		TrashTime: durationpb.New(v.TrashTime), Created: health.Timestamp(v.Created), Path: v.Path,
		InodeLimit: v.InodeLimit, UsedInodes: v.UsedInodes, Uses: operations.AttachmentsToAPI(v),
		ClaimNamespace: v.Claim().Namespace, ClaimName: v.Claim().Name,
	}
}

func archivedToAPI(a volume.Archived) *antlerv1.ArchivedVolume {
	return &antlerv1.ArchivedVolume{
		ArchiveId: a.ID, Volume: volumeToAPI(a.Volume), Deleted: health.Timestamp(a.Deleted), Expires: health.Timestamp(a.Expires),
	}
}

// Get implements antlerv1.VolumeServiceServer.
func (v *volumeService) Get(ctx context.Context, r *antlerv1.VolumeServiceGetRequest) (*antlerv1.VolumeServiceGetResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Get(ctx, r)
	}

	found, err := v.store().Get(ctx, r.GetName())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	out := volumeToAPI(found)
	v.server.addTrashUsage(ctx, out)

	return &antlerv1.VolumeServiceGetResponse{Volume: out}, nil
}

// List implements antlerv1.VolumeServiceServer.
func (v *volumeService) List(ctx context.Context, r *antlerv1.VolumeServiceListRequest) (*antlerv1.VolumeServiceListResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.List(ctx, r)
	}

	volumes, err := v.store().List(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	out := &antlerv1.VolumeServiceListResponse{Retained: v.server.retained(ctx, v.server.options.Config.Node.Name)}
	for _, found := range volumes {
		out.Volumes = append(out.Volumes, volumeToAPI(found))
	}

	v.server.addTrashUsage(ctx, out.Volumes...)

	return out, nil
}

// Expand implements antlerv1.VolumeServiceServer.
func (v *volumeService) Expand(ctx context.Context, r *antlerv1.VolumeServiceExpandRequest) (*antlerv1.VolumeServiceExpandResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Expand(ctx, r)
	}

	err := checkSize(r.GetSizeBytes())
	if err != nil {
		return nil, err
	}

	found, err := v.store().Expand(ctx, r.GetName(), r.GetSizeBytes())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.VolumeServiceExpandResponse{Volume: volumeToAPI(found), Warnings: v.warnings(ctx, found)}, nil
}

// Delete implements antlerv1.VolumeServiceServer.
func (v *volumeService) Delete(ctx context.Context, r *antlerv1.VolumeServiceDeleteRequest) (*antlerv1.VolumeServiceDeleteResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Delete(ctx, r)
	}

	var keep time.Duration

	if r.KeepFor != nil {
		if !wholeSeconds(r.KeepFor) || r.KeepFor.Seconds == 0 {
			return nil, apierror.BadField("keep_for", "must be a whole number of seconds, 1 or more")
		}

		keep = r.KeepFor.AsDuration()
	}

	archived, err := v.store().Delete(ctx, r.GetName(), keep)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.VolumeServiceDeleteResponse{Archived: archivedToAPI(archived)}, nil
}

// Undelete implements antlerv1.VolumeServiceServer.
func (v *volumeService) Undelete(ctx context.Context, r *antlerv1.VolumeServiceUndeleteRequest) (*antlerv1.VolumeServiceUndeleteResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Undelete(ctx, r)
	}

	found, err := v.store().Undelete(ctx, r.GetName(), r.GetArchiveId())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.VolumeServiceUndeleteResponse{Volume: volumeToAPI(found)}, nil
}

// ListArchived implements antlerv1.VolumeServiceServer.
func (v *volumeService) ListArchived(ctx context.Context, r *antlerv1.VolumeServiceListArchivedRequest) (*antlerv1.VolumeServiceListArchivedResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.ListArchived(ctx, r)
	}

	archived, err := v.store().ListArchived(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	out := &antlerv1.VolumeServiceListArchivedResponse{}
	for _, found := range archived {
		out.Archived = append(out.Archived, archivedToAPI(found))
	}

	return out, nil
}

// Release implements antlerv1.VolumeServiceServer.
func (v *volumeService) Release(ctx context.Context, r *antlerv1.VolumeServiceReleaseRequest) (*antlerv1.VolumeServiceReleaseResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Release(ctx, r)
	}

	return v.server.operations.ReleaseVolume(ctx, CallerFrom(ctx).Name, r)
}
