package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/events"
)

// Delete moves a volume to the archive, from which Undelete can restore it for the duration keep (DefaultKeep if 0).
// It is idempotent: for a volume that is already deleted, it returns the archive entry. It returns ErrNotFound for an
// unknown volume and ErrInUse for an attached or exported one. A mount follows the directory rather than its name, so
// data written through it would be purged when the archive entry expires.
//
// Repeating it with a longer keep extends the retention. A shorter one returns ErrPrecondition.
func (s *Store) Delete(ctx context.Context, name string, keep time.Duration) (Archived, error) {
	archived, err := s.delete(ctx, name, keep, checkDetached)

	id := archiveID{name: name, deleted: archived.Deleted, expires: archived.Deleted.Add(keep)}
	if err != nil || keep == 0 || id.String() == archived.ID {
		return archived, err
	}

	return mutate(ctx, s, "change retention of deleted volume "+name, func(_ context.Context, t *tree) (Archived, error) {
		if id.expires.Before(archived.Expires) {
			return Archived{}, failf(ErrPrecondition, "it is already kept until %s, which can only be extended: \"antlerctl volume purge\" removes it now",
				archived.Expires.Format(time.RFC3339))
		}

		archive, err := t.track(t.volumes.sub(archiveDir))
		if err != nil {
			return Archived{}, err
		}

		r, err := t.load(archive, archived.ID, name)
		if err != nil {
			return Archived{}, err
		}

		return id.archived(r), archive.rename(archived.ID, archive, id.String())
	})
}

func checkDetached(r record) error {
	if len(r.Attachments) == 0 {
		return nil
	}

	return failf(ErrInUse, "the volume is attached to %s: stop its pods first", r.volume(Quota{}).AttachedNodesText())
}

// DeleteDetached is like Delete, but also checks the volume's ID. It returns ErrInUse if the volume is attached, and
// ErrNotFound if the name now belongs to another volume.
func (s *Store) DeleteDetached(ctx context.Context, name, id string, keep time.Duration) (Archived, error) {
	otherVolume := failf(ErrNotFound, "volume %s now has a different ID", name)

	archived, err := s.delete(ctx, name, keep, func(r record) error {
		if r.ID != id {
			return otherVolume
		}

		return checkDetached(r)
	})

	// If no volume has the name, delete returns the latest archive entry of that name.
	if err == nil && archived.Volume.ID != id {
		return Archived{}, classify("delete volume "+name, otherVolume)
	}

	return archived, err
}

func (s *Store) delete(ctx context.Context, name string, keep time.Duration, check func(record) error) (Archived, error) {
	op := fmt.Sprintf("delete volume %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return Archived{}, classify(op, err)
	}

	if keep == 0 {
		keep = DefaultKeep
	}

	if keep < time.Second || keep > MaxKeep {
		return Archived{}, classify(op, failf(ErrInvalid, "retention period %s is outside 1s..%s", keep, MaxKeep))
	}

	return mutate(ctx, s, op, func(_ context.Context, t *tree) (Archived, error) {
		archive, err := t.track(t.volumes.mkdir(archiveDir, 0o700))
		if err != nil {
			return Archived{}, err
		}

		r, err := t.load(t.volumes, name, name)
		if errors.Is(err, ErrNotFound) {
			return t.latest(archive, name)
		}

		if err == nil {
			err = check(r)
		}

		if err == nil {
			err = t.checkUnexported(func(e Export) bool { return e.volumeID == r.ID })
		}

		if err != nil {
			return Archived{}, err
		}

		archived, err := t.toArchive(archive, r, s.opts.Now(), keep)
		if err == nil {
			s.opts.Emit(events.VolumeDeleted, fmt.Sprintf("volume %s was deleted and can be undeleted until %s", name, archived.Expires.Format(time.RFC3339)))
		}

		return archived, err
	})
}

// toArchive renames a volume into the archive. If the archive ID is taken, because a volume of the same name was
// deleted in the same second, it advances the deletion time by a second.
func (t *tree) toArchive(archive dir, r record, now time.Time, keep time.Duration) (Archived, error) {
	deleted := now.UTC().Truncate(time.Second)

	for range 60 {
		id := archiveID{name: r.Name, deleted: deleted, expires: deleted.Add(keep)}

		err := t.volumes.rename(r.Name, archive, id.String())
		if err == nil {
			return id.archived(r), nil
		}

		if !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.EEXIST) {
			return Archived{}, err
		}

		deleted = deleted.Add(time.Second)
	}

	return Archived{}, failf(ErrUnavailable, "a volume of this name was deleted 60 times within a minute: retry later")
}

// archived converts a record in the archive to an Archived.
func (a archiveID) archived(r record) Archived {
	v := r.volume(Quota{})
	v.Path = "/" + volumesDir + "/" + archiveDir + "/" + a.String() + "/" + dataDir

	return Archived{ID: a.String(), Volume: v, Deleted: a.deleted, Expires: a.expires}
}

// ListArchived returns the volumes that can be undeleted, most recently deleted first.
func (s *Store) ListArchived(ctx context.Context) ([]Archived, error) {
	all, err := readSubdirectory(ctx, s, "list deleted volumes", archiveDir, func(ctx context.Context, t *tree, archive dir, entries iter.Seq[string]) ([]Archived, error) {
		batch, err := t.loadArchived(archive, entries, "")
		if err != nil {
			return nil, err
		}

		var paths [][]string
		for _, a := range batch {
			paths = append(paths, []string{archiveDir, a.ID, dataDir})
		}

		quotas, err := s.usageOf(ctx, t, paths)
		for i, quota := range quotas {
			batch[i].Volume.Used, batch[i].Volume.UsedInodes = quota.Used, quota.UsedInodes
		}

		return batch, err
	})

	return latestFirst(all), err
}

// listArchive returns the archived volumes, most recently deleted first. A non-empty name filters them.
func (t *tree) listArchive(archive dir, name string) ([]Archived, error) {
	entries, err := archive.names(0)
	if err != nil {
		return nil, err
	}

	all, err := t.loadArchived(archive, slices.Values(entries), name)

	return latestFirst(all), err
}

// loadArchived returns the archived volumes among the entries. A non-empty name filters them.
func (t *tree) loadArchived(archive dir, entries iter.Seq[string], name string) ([]Archived, error) {
	var out []Archived

	for entry := range entries {
		id, err := parseArchiveID(entry)
		if err != nil || name != "" && id.name != name {
			continue
		}

		r, err := t.load(archive, entry, id.name)
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrPrecondition) {
			continue
		}

		if err != nil {
			return nil, err
		}

		out = append(out, id.archived(r))
	}

	return out, nil
}

// latestFirst sorts the archived volumes in place, and returns them.
func latestFirst(all []Archived) []Archived {
	slices.SortFunc(all, func(a, b Archived) int {
		return cmp.Or(b.Deleted.Compare(a.Deleted), cmp.Compare(b.ID, a.ID))
	})

	return all
}

// latest returns the most recently deleted volume with the given name.
func (t *tree) latest(archive dir, name string) (Archived, error) {
	all, err := t.listArchive(archive, name)
	if err != nil {
		return Archived{}, err
	}

	if len(all) == 0 {
		return Archived{}, failf(ErrNotFound, "volume %s does not exist and is not in the archive", name)
	}

	return all[0], nil
}

// Undelete restores the volume with the given archive ID or, if that is empty, the most recently deleted volume with
// the given name. If the volume has already been restored, Undelete returns it. If another volume has taken the name,
// it returns ErrExists.
func (s *Store) Undelete(ctx context.Context, name, archived string) (Volume, error) {
	op := fmt.Sprintf("undelete volume %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return Volume{}, classify(op, err)
	}

	if archived != "" {
		id, err := parseArchiveID(archived)
		if err != nil {
			return Volume{}, classify(op, err)
		}

		if id.name != name {
			return Volume{}, classify(op, failf(ErrInvalid, "archive ID %s belongs to another volume", archived))
		}
	}

	return mutate(ctx, s, op, func(ctx context.Context, t *tree) (Volume, error) {
		archive, err := t.track(t.volumes.mkdir(archiveDir, 0o700))
		if err != nil {
			return Volume{}, err
		}

		chosen, err := t.findArchived(archive, name, archived)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return Volume{}, err
		}

		live, liveErr := t.load(t.volumes, name, name)

		switch {
		case liveErr == nil && err != nil && archived == "":
			return s.withUsage(ctx, t, live) // already restored
		case liveErr == nil && err == nil:
			return Volume{}, failf(ErrExists, "another volume has this name: delete it first")
		case err != nil:
			return Volume{}, err
		case !errors.Is(liveErr, ErrNotFound):
			return Volume{}, liveErr
		}

		if err := archive.rename(chosen.ID, t.volumes, name); err != nil {
			return Volume{}, err
		}

		s.opts.Emit(events.VolumeUndeleted, fmt.Sprintf("volume %s was undeleted", name))
		notify(s.rescheduled)

		r, err := t.load(t.volumes, name, name)
		if err != nil {
			return Volume{}, err
		}

		return s.withUsage(ctx, t, r)
	})
}

// findArchived returns the archived volume with the given archive ID, or the latest one if id is empty.
func (t *tree) findArchived(archive dir, name, id string) (Archived, error) {
	if id == "" {
		return t.latest(archive, name)
	}

	all, err := t.listArchive(archive, name)
	if err != nil {
		return Archived{}, err
	}

	for _, a := range all {
		if a.ID == id {
			return a, nil
		}
	}

	return Archived{}, failf(ErrNotFound, "archive ID %s does not exist: the volume was already undeleted, or it has expired", id)
}
