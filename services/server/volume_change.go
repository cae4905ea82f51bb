package server

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/services/operations/apierror"
	"antler/services/volume"
)

// Modify implements antlerv1.VolumeServiceServer.
func (v *volumeService) Modify(ctx context.Context, r *antlerv1.VolumeServiceModifyRequest) (*antlerv1.VolumeServiceModifyResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Modify(ctx, r)
	}

	trash, err := trashFromAPI(r.GetTrashTime())
	if err != nil {
		return nil, err
	}

	found, err := v.store().Get(ctx, r.GetName())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	change := volume.Modification{Copies: int(r.GetCopies()), StorageClass: r.GetStorageClass(), TrashTime: trash, InodeLimit: r.GetInodeLimit()}
	if mayRemoveCopies(found, change) && !r.GetConfirm() {
		return &antlerv1.VolumeServiceModifyResponse{Volume: volumeToAPI(found)}, nil
	}

	changed, err := v.store().Modify(ctx, found.Name, found.ID, change)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	changed.Used, changed.UsedInodes = found.Used, found.UsedInodes

	return &antlerv1.VolumeServiceModifyResponse{Volume: volumeToAPI(changed), Warnings: v.warnings(ctx, changed), Done: true}, nil
}

// mayRemoveCopies reports whether a change can reduce redundancy. That of a custom storage class is unknown.
func mayRemoveCopies(v volume.Volume, change volume.Modification) bool {
	if change.Copies > 0 {
		return v.Copies == 0 || change.Copies < v.Copies
	}

	return change.StorageClass != "" && change.StorageClass != v.StorageClass
}

// Clone implements antlerv1.VolumeServiceServer.
func (v *volumeService) Clone(ctx context.Context, r *antlerv1.VolumeServiceCloneRequest) (*antlerv1.VolumeServiceCloneResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Clone(ctx, r)
	}

	trash, err := trashFromAPI(r.GetTrashTime())
	if err != nil {
		return nil, err
	}

	clone, err := v.store().Clone(ctx, volume.Spec{
		Name: r.GetName(), Size: r.GetSizeBytes(), InodeLimit: r.GetInodeLimit(), Copies: int(r.GetCopies()), StorageClass: r.GetStorageClass(),
		TrashTime: trash, Source: volume.Source{Volume: r.GetFromVolume(), Snapshot: r.GetFromSnapshot()},
	})
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.VolumeServiceCloneResponse{Volume: volumeToAPI(clone), Warnings: v.warnings(ctx, clone)}, nil
}

// Purge implements antlerv1.VolumeServiceServer.
func (v *volumeService) Purge(ctx context.Context, r *antlerv1.VolumeServicePurgeRequest) (*antlerv1.VolumeServicePurgeResponse, error) {
	if v.store() == nil {
		return v.UnimplementedVolumeServiceServer.Purge(ctx, r)
	}

	all, err := v.store().ListArchived(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	all = slices.DeleteFunc(all, func(a volume.Archived) bool {
		return a.Volume.Name != r.GetName() || len(r.GetArchiveIds()) > 0 && !slices.Contains(r.GetArchiveIds(), a.ID)
	})
	if len(all) == 0 {
		return nil, apierror.New(codes.NotFound, reasons.VolumeNotFound, fmt.Sprintf("purge volume %.100q: the archive has no such entry", r.GetName()),
			"only a deleted volume can be purged; `antlerctl volume list --archived` lists them")
	}

	out := &antlerv1.VolumeServicePurgeResponse{Done: r.GetConfirm()}

	for _, a := range all {
		if r.GetConfirm() {
			if err := v.store().PurgeArchived(ctx, a.ID); err != nil {
				return nil, apierror.Wrap(err, "")
			}
		}

		out.Archived = append(out.Archived, archivedToAPI(a))
	}

	return out, nil
}
