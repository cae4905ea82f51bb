package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"strings"

	"antler/api/events"
)

const (
	// labelRestore identifies a restore, on the restored volume and on the backup of its former content.
	labelRestore = "antler/restore"
	// labelRestoreBackup names that backup on the restored volume.
	labelRestoreBackup = "antler/restore-backup"
	// maxRestoreAttempts limits the backups of a restore that keeps failing, because each takes memory in the master.
	maxRestoreAttempts = 5
)

// Restore describes the replacement of a volume's content by one of its snapshots.
type Restore struct {
	Volume   Volume
	Snapshot Snapshot
	// Backup is the requested name of the snapshot that keeps the replaced content.
	Backup string
}

func (r Restore) id() string { return r.Snapshot.ID + "/" + r.Backup }

// KeptIn names the snapshot that keeps the replaced content. It differs from Backup if an attempt was interrupted.
func (r Restore) KeptIn() string {
	if r.Volume.Labels[labelRestore] != r.id() {
		return r.Backup
	}

	return cmp.Or(r.Volume.Labels[labelRestoreBackup], r.Backup)
}

func (r Restore) op() string {
	return fmt.Sprintf("restore volume %s from snapshot %s", r.Volume.Name, r.Snapshot.Name)
}

// PlanRestore checks that the volume can be restored from the snapshot. If backup is empty, it chooses a new name.
func (s *Store) PlanRestore(ctx context.Context, name, snapshot, backup string) (plan Restore, err error) {
	if plan.Volume, err = s.Get(ctx, name); err != nil {
		return plan, err
	}

	if plan.Snapshot, err = s.GetSnapshot(ctx, snapshot); err != nil {
		return plan, err
	}

	if plan.Backup = backup; backup == "" {
		plan.Backup = fmt.Sprintf("%.60s-before-restore-%.8s", name, s.opts.NewID())
	}

	switch {
	case plan.Snapshot.VolumeID != plan.Volume.ID:
		err = failf(ErrPrecondition, "the snapshot is of another volume (%s, ID %s): \"antlerctl volume clone\" creates a volume from it",
			plan.Snapshot.Volume, plan.Snapshot.VolumeID)
	case plan.Volume.Labels[labelRestore] != plan.id():
		err = errors.Join(CheckName(plan.Backup), s.checkUnused(ctx, plan.Volume))
	}

	return plan, classify(plan.op(), err)
}

// checkUnused returns ErrInUse if the volume is attached or mounted. A mount follows the directory, not its name.
func (s *Store) checkUnused(ctx context.Context, v Volume) error {
	if err := checkDetached(record{Attachments: v.Attachments}); err != nil {
		return err
	}

	clients, err := s.opts.Master.Clients(ctx, path.Dir(v.Path))
	if len(clients) > 0 {
		return failf(ErrInUse, "the volume is mounted by %s: unmount it first", strings.Join(clients, ", "))
	}

	return err
}

// RestoreSnapshot carries out a plan. The volume keeps its ID and settings. One exchange of two directories commits
// both the content and the record of the restore, so repeating a plan never discards later writes.
func (s *Store) RestoreSnapshot(ctx context.Context, plan Restore) (Volume, error) {
	if plan.Volume.Labels[labelRestore] == plan.id() {
		return plan.Volume, nil
	}

	backup, err := s.backUpContent(ctx, plan)
	if err != nil {
		return Volume{}, err
	}

	return mutate(ctx, s, plan.op(), func(ctx context.Context, t *tree) (Volume, error) {
		r, err := t.load(t.volumes, plan.Volume.Name, plan.Volume.Name)

		switch {
		case err != nil:
			return Volume{}, err
		case r.ID != plan.Volume.ID:
			return Volume{}, failf(ErrNotFound, "volume %s now has a different ID", r.Name)
		case r.Labels[labelRestore] == plan.id():
			return s.withUsage(ctx, t, r)
		}

		labels := map[string]string{}
		maps.Copy(labels, r.Labels)
		labels[labelRestore], labels[labelRestoreBackup] = plan.id(), backup
		r.Labels = labels

		err = s.replaceContent(ctx, t, r, Source{Snapshot: plan.Snapshot.Name, ID: plan.Snapshot.ID})
		if err != nil {
			return Volume{}, err
		}

		s.opts.Emit(events.VolumeRestored, fmt.Sprintf("volume %s was restored from snapshot %s; snapshot %s keeps its former content", r.Name, plan.Snapshot.Name, backup))

		return s.withUsage(ctx, t, r)
	})
}

// backUpContent takes a new snapshot of the volume, and returns its name. It does not reuse the backup of an interrupted
// attempt, which lacks later writes. Nor does it replace it: a formerly active node may have just completed that attempt.
func (s *Store) backUpContent(ctx context.Context, plan Restore) (string, error) {
	// The backup also records which restore came before. A delayed repetition after a later restore then conflicts
	// with it, instead of restoring a second time.
	labels := map[string]string{labelRestore: plan.id() + " after " + plan.Volume.Labels[labelRestore]}
	name := plan.Backup

	for attempt := 1; attempt <= maxRestoreAttempts; attempt++ {
		existing, err := s.GetSnapshot(ctx, name)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return "", err
		}

		if !maps.Equal(existing.Labels, labels) {
			_, err = s.CreateSnapshot(ctx, name, plan.Volume.Name, plan.Volume.ID, labels)

			return name, err
		}

		name = fmt.Sprintf("%.*s-%d", MaxName-2, plan.Backup, attempt+1)
	}

	return "", classify(plan.op(), failf(ErrPrecondition, "%d attempts were interrupted: check \"antlerctl status\", and start a new restore", maxRestoreAttempts))
}

// replaceContent builds a volume with the record r and the content of source, and exchanges it with the existing one.
// Purge discards what a failure leaves behind.
func (s *Store) replaceContent(ctx context.Context, t *tree, r record, source Source) error {
	// The name is unique, because a formerly active node may still be working on its own attempt.
	name := creatingPrefix + s.opts.NewID()

	if err := errors.Join(checkLabels(r.Labels), s.checkUnused(ctx, r.volume(Quota{}))); err != nil {
		return err
	}

	if err := s.populate(ctx, t, name, &r, source); err != nil {
		return err
	}

	if err := s.checkFence(); err != nil {
		return err
	}

	if err := t.volumes.exchange(name, r.Name); err != nil {
		return err
	}

	return s.discard(t, t.volumes, name)
}
