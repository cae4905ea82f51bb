package server

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/services/health"
	"antler/services/operations/apierror"
	"antler/services/volume"
)

// Trash is the part of the volume store that manages deleted files.
type Trash interface {
	Retained(ctx context.Context) (volume.Retained, error)
	TrashByVolume(ctx context.Context) (map[string]volume.Amount, error)
	ListTrash(ctx context.Context, selection volume.TrashSelection, limit int) (volume.TrashListing, error)
	RestoreTrash(ctx context.Context, selection volume.TrashSelection, to string, progress func(volume.TrashRestore)) (volume.TrashRestore, error)
	PurgeTrash(ctx context.Context, selection volume.TrashSelection, truncate bool, progress func(volume.Amount)) (volume.Amount, error)
}

const (
	defaultTrashLimit = 100
	// maxTrashLimit keeps a list of the longest paths within maxMessageSize.
	maxTrashLimit = 3000
	// purgeExamples is the number of files that the plan of a purge names.
	purgeExamples = 10
	// purgeProgressStep is the number of purged files between two progress messages.
	purgeProgressStep = 100
)

type trashService struct {
	antlerv1.UnimplementedTrashServiceServer
	store Trash
}

// ListTrash implements antlerv1.TrashServiceServer.
func (t *trashService) ListTrash(ctx context.Context, r *antlerv1.ListTrashRequest) (*antlerv1.ListTrashResponse, error) {
	if r.GetLimit() > maxTrashLimit {
		return nil, apierror.BadField("limit", fmt.Sprintf("must be at most %d; select a directory or a time range to see other files", maxTrashLimit))
	}

	selection, err := selectionFromAPI(r.GetSelection())
	if err != nil {
		return nil, err
	}

	listing, err := t.store.ListTrash(ctx, selection, cmp.Or(int(r.GetLimit()), defaultTrashLimit))
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.ListTrashResponse{Files: trashFilesToAPI(listing.Latest), Total: amountToAPI(listing.Total)}, nil
}

// RestoreTrash implements antlerv1.TrashServiceServer.
func (t *trashService) RestoreTrash(r *antlerv1.RestoreTrashRequest, stream antlerv1.TrashService_RestoreTrashServer) error {
	selection, err := selectionFromAPI(r.GetSelection())
	if err != nil {
		return err
	}

	send := func(p volume.TrashRestore) error {
		out := &antlerv1.RestoreTrashResponse{Total: amountToAPI(p.Total), Restored: amountToAPI(p.Restored), Skipped: amountToAPI(p.Skipped)}
		for _, path := range p.Taken {
			out.SkippedPaths = append(out.SkippedPaths, strings.ToValidUTF8(path, "?"))
		}

		return stream.Send(out)
	}

	// A failed Send cancels the stream's context, which ends the work.
	result, err := t.store.RestoreTrash(stream.Context(), selection, r.GetTo(), func(p volume.TrashRestore) { _ = send(p) })
	if err != nil {
		return apierror.Wrap(err, "")
	}

	return send(result)
}

// PurgeTrash implements antlerv1.TrashServiceServer.
func (t *trashService) PurgeTrash(r *antlerv1.PurgeTrashRequest, stream antlerv1.TrashService_PurgeTrashServer) error {
	selection, err := selectionFromAPI(r.GetSelection())
	if err != nil {
		return err
	}

	plan, err := t.store.ListTrash(stream.Context(), selection, purgeExamples)
	if err != nil {
		return apierror.Wrap(err, "")
	}

	send := func(purged volume.Amount, done bool) error {
		return stream.Send(&antlerv1.PurgeTrashResponse{
			Total: amountToAPI(plan.Total), Latest: trashFilesToAPI(plan.Latest), Purged: amountToAPI(purged), Done: done,
		})
	}

	if empty := plan.Total.Files == 0; empty || !r.GetConfirm() {
		return send(volume.Amount{}, empty)
	}

	selection.Until = plan.Latest[0].Deleted

	purged, err := t.store.PurgeTrash(stream.Context(), selection, r.GetTruncate(), func(purged volume.Amount) {
		if purged.Files%purgeProgressStep == 0 {
			_ = send(purged, false) // a failure cancels the stream's context
		}
	})
	if err != nil {
		return apierror.Wrap(err, "")
	}

	return send(purged, true)
}

func selectionFromAPI(s *antlerv1.TrashSelection) (out volume.TrashSelection, err error) {
	out = volume.TrashSelection{Volume: s.GetVolume(), All: s.GetAll(), Paths: s.GetPaths(), Inodes: s.GetIds()}

	if out.Since, err = boundFromAPI("since", s.GetSince()); err == nil {
		out.Until, err = boundFromAPI("until", s.GetUntil())
	}

	return out, err
}

// boundFromAPI returns the zero time only for an unset bound.
func boundFromAPI(field string, t *timestamppb.Timestamp) (time.Time, error) {
	if t == nil {
		return time.Time{}, nil
	}

	if !t.IsValid() || t.AsTime().IsZero() {
		return time.Time{}, apierror.BadField(field, "is not a valid time")
	}

	return t.AsTime(), nil
}

func amountToAPI(a volume.Amount) *antlerv1.FileCount {
	return &antlerv1.FileCount{Files: a.Files, SizeBytes: a.Bytes}
}

func trashFilesToAPI(files []volume.TrashFile) []*antlerv1.TrashFile {
	var out []*antlerv1.TrashFile

	for _, f := range files {
		out = append(out, &antlerv1.TrashFile{
			Id: f.Inode, Path: strings.ToValidUTF8(f.Path, "?"), SizeBytes: f.Size, Deleted: health.Timestamp(f.Deleted), Expires: health.Timestamp(f.Expires),
		})
	}

	return out
}
