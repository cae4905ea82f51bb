package server

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/services/health"
	"antler/services/operations/apierror"
	"antler/services/volume"
)

// Snapshots is the part of the volume store that manages snapshots and their schedules.
type Snapshots interface {
	Get(ctx context.Context, name string) (volume.Volume, error)
	CreateSnapshot(ctx context.Context, name, of, id string, labels map[string]string) (volume.Snapshot, error)
	GetSnapshot(ctx context.Context, name string) (volume.Snapshot, error)
	SnapshotPage(ctx context.Context, of, after string, size int) ([]volume.Snapshot, string, error)
	DeleteSnapshot(ctx context.Context, name, id string) error
	PlanRestore(ctx context.Context, name, snapshot, backup string) (volume.Restore, error)
	RestoreSnapshot(ctx context.Context, plan volume.Restore) (volume.Volume, error)
	SetSchedule(ctx context.Context, name string, every time.Duration, keep int, confirm bool) (volume.ScheduleChange, error)
	Schedules(ctx context.Context) ([]volume.Schedule, error)
	DeleteSchedules(ctx context.Context, name string, every time.Duration) error
}

// snapshotPageSize keeps a page well within maxMessageSize.
const snapshotPageSize = 2000

type snapshotService struct {
	antlerv1.UnimplementedSnapshotServiceServer
	store Snapshots
}

// CreateSnapshot implements antlerv1.SnapshotServiceServer.
func (s *snapshotService) CreateSnapshot(ctx context.Context, r *antlerv1.CreateSnapshotRequest) (*antlerv1.CreateSnapshotResponse, error) {
	v, err := s.store.Get(ctx, r.GetVolume())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	// CreateSnapshot reports any error that matters.
	before, _ := s.store.GetSnapshot(ctx, r.GetName())

	taken, err := s.store.CreateSnapshot(ctx, r.GetName(), v.Name, v.ID, nil)
	if err == nil {
		taken, err = s.store.GetSnapshot(ctx, taken.Name)
	}

	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.CreateSnapshotResponse{Snapshot: snapshotToAPI(taken), Existed: before.ID == taken.ID}, nil
}

// ListSnapshots implements antlerv1.SnapshotServiceServer.
func (s *snapshotService) ListSnapshots(ctx context.Context, r *antlerv1.ListSnapshotsRequest) (*antlerv1.ListSnapshotsResponse, error) {
	page, next, err := s.store.SnapshotPage(ctx, r.GetVolume(), r.GetPageToken(), snapshotPageSize)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	out := &antlerv1.ListSnapshotsResponse{NextPageToken: next}
	for _, found := range page {
		out.Snapshots = append(out.Snapshots, snapshotToAPI(found))
	}

	return out, nil
}

// DeleteSnapshot implements antlerv1.SnapshotServiceServer.
func (s *snapshotService) DeleteSnapshot(ctx context.Context, r *antlerv1.DeleteSnapshotRequest) (*antlerv1.DeleteSnapshotResponse, error) {
	found, err := s.store.GetSnapshot(ctx, r.GetName())

	switch {
	case r.GetId() != "" && errors.Is(err, volume.ErrNotFound):
		return &antlerv1.DeleteSnapshotResponse{Done: true}, nil
	case err != nil:
		return nil, apierror.Wrap(err, "")
	case r.GetId() != "" && r.GetId() != found.ID:
		return nil, apierror.Precondition(reasons.VolumeState, "delete snapshot "+found.Name+": the name now belongs to another snapshot", "repeat the dry run")
	case found.Origin() == volume.OriginKubernetes && !r.GetForce():
		return nil, apierror.Precondition(reasons.VolumeState, "delete snapshot "+found.Name+": it belongs to Kubernetes",
			"delete its VolumeSnapshot; if that no longer exists, add --force")
	case r.GetConfirm():
		if err := s.store.DeleteSnapshot(ctx, found.Name, found.ID); err != nil {
			return nil, apierror.Wrap(err, "")
		}
	}

	return &antlerv1.DeleteSnapshotResponse{Snapshot: snapshotToAPI(found), Done: r.GetConfirm()}, nil
}

// RestoreSnapshot implements antlerv1.SnapshotServiceServer.
func (s *snapshotService) RestoreSnapshot(ctx context.Context, r *antlerv1.RestoreSnapshotRequest) (*antlerv1.RestoreSnapshotResponse, error) {
	if r.GetConfirm() && r.GetBackup() == "" {
		return nil, apierror.BadField("backup", "is required with confirm; a dry run proposes a name")
	}

	plan, err := s.store.PlanRestore(ctx, r.GetVolume(), r.GetSnapshot(), r.GetBackup())
	if err == nil && r.GetConfirm() {
		plan.Volume, err = s.store.RestoreSnapshot(ctx, plan)
	}

	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.RestoreSnapshotResponse{
		Volume: volumeToAPI(plan.Volume), Snapshot: snapshotToAPI(plan.Snapshot), Backup: plan.KeptIn(), Done: r.GetConfirm(),
	}, nil
}

// SetSchedule implements antlerv1.SnapshotServiceServer.
func (s *snapshotService) SetSchedule(ctx context.Context, r *antlerv1.SetScheduleRequest) (*antlerv1.SetScheduleResponse, error) {
	change, err := s.store.SetSchedule(ctx, r.GetVolume(), r.GetEvery().AsDuration(), int(r.GetKeep()), r.GetConfirm())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.SetScheduleResponse{Schedule: scheduleToAPI(change.Schedule), Surplus: change.Surplus, Done: change.Done}, nil
}

// ListSchedules implements antlerv1.SnapshotServiceServer.
func (s *snapshotService) ListSchedules(ctx context.Context, r *antlerv1.ListSchedulesRequest) (*antlerv1.ListSchedulesResponse, error) {
	all, err := s.store.Schedules(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	out := &antlerv1.ListSchedulesResponse{}

	for _, c := range all {
		if r.GetVolume() == "" || c.Volume == r.GetVolume() {
			out.Schedules = append(out.Schedules, scheduleToAPI(c))
		}
	}

	return out, nil
}

// DeleteSchedule implements antlerv1.SnapshotServiceServer.
func (s *snapshotService) DeleteSchedule(ctx context.Context, r *antlerv1.DeleteScheduleRequest) (*antlerv1.DeleteScheduleResponse, error) {
	if r.GetEvery() != nil && r.GetEvery().AsDuration() < volume.MinEvery {
		return nil, apierror.BadField("every", "must be at least 1m")
	}

	if err := s.store.DeleteSchedules(ctx, r.GetVolume(), r.GetEvery().AsDuration()); err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.DeleteScheduleResponse{}, nil
}

func snapshotToAPI(s volume.Snapshot) *antlerv1.VolumeSnapshot {
	return &antlerv1.VolumeSnapshot{
		Name: s.Name, Id: s.ID, Volume: s.Volume, VolumeId: s.VolumeID, SizeBytes: s.Size, UsedBytes: s.Used, UsedInodes: s.UsedInodes,
		Created: health.Timestamp(s.Created), Origin: string(s.Origin()), Path: s.Path(),
	}
}

func scheduleToAPI(c volume.Schedule) *antlerv1.SnapshotSchedule {
	out := &antlerv1.SnapshotSchedule{
		Volume: c.Volume, Every: durationpb.New(c.Every), Keep: uint32(c.Keep), Snapshots: uint32(len(c.Snapshots)), Next: health.Timestamp(c.Next),
	}

	if len(c.Snapshots) > 0 {
		out.Latest = c.Snapshots[len(c.Snapshots)-1]
	}

	return out
}
