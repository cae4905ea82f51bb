package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"antler/api/events"
)

// Create creates the volume described by spec, or returns it if it already exists. If a volume of that name has a
// different spec, Create returns ErrExists with the differences. An archived volume does not reserve its name.
func (s *Store) Create(ctx context.Context, spec Spec) (Volume, error) {
	op := fmt.Sprintf("create volume %.*s", MaxName, spec.Name)

	want, err := spec.toRecord(s.opts.Defaults)
	if err != nil {
		return Volume{}, classify(op, err)
	}

	return mutate(ctx, s, op, func(ctx context.Context, t *tree) (Volume, error) {
		have, err := t.load(t.volumes, want.Name, want.Name)

		switch {
		case err == nil:
			return s.matchExisting(ctx, t, have, want)
		case !errors.Is(err, ErrNotFound):
			return Volume{}, err
		}

		want.ID = s.opts.NewID()
		want.Created = s.opts.Now().UTC().Truncate(time.Second)

		if err := s.build(ctx, t, &want); err != nil {
			return Volume{}, err
		}

		s.opts.Emit(events.VolumeCreated, fmt.Sprintf("volume %s was created with %d bytes in storage class %s", want.Name, want.Size, want.StorageClass))

		return want.volume(Quota{}), nil
	})
}

// matchExisting returns the existing volume if it matches want, and ErrExists otherwise.
func (s *Store) matchExisting(ctx context.Context, t *tree, have record, want record) (Volume, error) {
	if diff := have.diff(want); diff != "" {
		return Volume{}, failf(ErrExists, "the volume already exists and %s: choose another name, or change the existing volume (\"antlerctl volume expand\" changes its size, \"antlerctl volume modify\" the other settings)", diff)
	}

	return s.withUsage(ctx, t, have)
}

// build creates a volume under a temporary name and renames it when it is complete.
func (s *Store) build(ctx context.Context, t *tree, r *record) error {
	name := creatingPrefix + r.Name

	// Never reuse the leftovers of an interrupted Create. Purge removes them later.
	if err := s.discard(t, t.volumes, name); err != nil {
		return err
	}

	if err := s.populate(ctx, t, name, r, r.Source); err != nil {
		return errors.Join(err, s.discard(t, t.volumes, name))
	}

	if err := s.checkFence(); err != nil {
		return err
	}

	return t.volumes.rename(name, t.volumes, r.Name)
}

// populate creates the named directory with the volume's data, settings and record.
func (s *Store) populate(ctx context.Context, t *tree, name string, r *record, source Source) error {
	top, err := t.track(t.volumes.mkdir(name, 0o755))
	if err != nil {
		return err
	}

	// Reject an invalid storage class before copying any data.
	if source != (Source{}) {
		err = s.setClass(ctx, t, top.File, *r, false)
		if err != nil {
			return err
		}
	}

	data, err := s.createData(ctx, t, top, r, source)
	if err != nil {
		return err
	}

	// A clone's directories start with the source's settings, so apply the new ones recursively.
	if err := s.configure(ctx, t, data.File, *r, recursion{class: true, trash: true}); err != nil {
		return err
	}

	attr, err := r.encode()
	if err != nil {
		return err
	}

	return top.setXattr(volumeAttr, attr)
}

// createData creates a volume's data directory, either empty or as a clone of origin. If r has no inode limit, it is
// set to the source's.
func (s *Store) createData(ctx context.Context, t *tree, top dir, r *record, origin Source) (dir, error) {
	if origin == (Source{}) {
		// The directory is world-writable. Access is controlled by mounting the volume or, on a node that mounts all
		// of MooseFS, by the mode of /volumes.
		return t.track(top.mkdir(dataDir, 0o777))
	}

	from, limits, err := s.openSource(ctx, t, origin)
	if err != nil {
		return dir{}, err
	}

	if r.Size < limits.Limit {
		return dir{}, failf(ErrTooSmall, "the source size of %d bytes exceeds the requested size of %d: request at least the source size", limits.Limit, r.Size)
	}

	if r.InodeLimit == 0 {
		r.InodeLimit = limits.InodeLimit
	}

	source, err := t.track(from.sub(dataDir))
	if err == nil {
		err = s.checkInodes(ctx, source, ErrTooSmall, r.InodeLimit)
	}

	if err != nil {
		return dir{}, err
	}

	take := func() error { return s.opts.Tools.Snapshot(ctx, from.File, top.File, dataDir) }

	// Only a volume needs quiescing; a snapshot has no writers.
	if origin.Volume != "" {
		err = s.opts.Quiesce(ctx, take)
	} else {
		err = take()
	}

	if err != nil {
		return dir{}, err
	}

	data, err := t.track(top.sub(dataDir))
	if err != nil {
		return dir{}, err
	}

	// Check again: clients may have created files since the first check.
	return data, s.checkInodes(ctx, data, ErrTooSmall, r.InodeLimit)
}

// checkInodes returns an error of the given kind if data uses more inodes than the limit. 0 means unlimited.
func (s *Store) checkInodes(ctx context.Context, data dir, kind error, inodes uint64) error {
	if inodes == 0 {
		return nil
	}

	quotas, err := s.opts.Tools.Quotas(ctx, []*os.File{data.File})
	if err != nil {
		return err
	}

	return quotas[0].checkInodeLimit(kind, inodes)
}

// checkInodeLimit returns an error of the given kind if q uses more inodes than the limit. 0 means unlimited.
func (q Quota) checkInodeLimit(kind error, inodes uint64) error {
	if inodes > 0 && q.UsedInodes > inodes {
		return failf(kind, "%d files and directories exceed the inode limit of %d: request a higher limit", q.UsedInodes, inodes)
	}

	return nil
}

// recursion selects the settings that also apply to a volume's existing contents.
type recursion struct{ class, trash bool }

// configure applies the settings that MooseFS enforces: storage class, trash time and quota.
func (s *Store) configure(ctx context.Context, t *tree, data *os.File, r record, recurse recursion) error {
	if err := s.setClass(ctx, t, data, r, recurse.class); err != nil {
		return err
	}

	if err := s.opts.Tools.SetTrashTime(ctx, data, time.Duration(r.TrashSeconds)*time.Second, recurse.trash); err != nil {
		return err
	}

	return s.opts.Tools.SetQuota(ctx, data, r.Size, r.InodeLimit)
}

// setClass sets the volume's storage class on a directory and, if recursive, on its contents.
func (s *Store) setClass(ctx context.Context, t *tree, data *os.File, r record, recursive bool) error {
	if r.Copies > 0 {
		if err := s.opts.Tools.EnsureClass(ctx, t.mount.File, r.StorageClass, r.Copies); err != nil {
			return err
		}
	}

	return s.opts.Tools.SetClass(ctx, data, r.StorageClass, recursive)
}

// discard moves the named entry of parent to .purge, if it exists.
func (s *Store) discard(t *tree, parent dir, name string) error {
	purge, err := t.track(t.volumes.mkdir(purgeDir, 0o700))
	if err != nil {
		return err
	}

	err = parent.rename(name, purge, s.opts.NewID())
	if isNotExist(err) {
		return nil
	}

	notify(s.discarded)

	return err
}

// Expand grows a volume to size bytes. The current size is accepted; a smaller one returns ErrPrecondition.
func (s *Store) Expand(ctx context.Context, name string, size uint64) (Volume, error) {
	op := fmt.Sprintf("expand volume %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return Volume{}, classify(op, err)
	}

	if size < MinSize || size > MaxSize {
		return Volume{}, classify(op, failf(ErrInvalid, "size of %d bytes is outside %d..%d", size, MinSize, MaxSize))
	}

	return mutate(ctx, s, op, func(ctx context.Context, t *tree) (Volume, error) {
		r, err := t.load(t.volumes, name, name)
		if err != nil {
			return Volume{}, err
		}

		if size < r.Size {
			return Volume{}, failf(ErrPrecondition, "cannot shrink the volume from %d to %d bytes: create a smaller volume and copy the data", r.Size, size)
		}

		before := r.Size

		if err := s.resize(ctx, t, &r, size); err != nil {
			return Volume{}, err
		}

		if before != size {
			s.opts.Emit(events.VolumeExpanded, fmt.Sprintf("volume %s was expanded from %d to %d bytes", name, before, size))
		}

		return s.withUsage(ctx, t, r)
	})
}

// resize sets the quota and then updates the record. If it is interrupted in between, the volume is larger than its
// record states until the caller retries.
func (s *Store) resize(ctx context.Context, t *tree, r *record, size uint64) error {
	top, err := t.track(t.volumes.sub(r.Name))
	if err != nil {
		return err
	}

	data, err := t.track(top.sub(dataDir))
	if err != nil {
		return err
	}

	if err := s.opts.Tools.SetQuota(ctx, data.File, size, r.InodeLimit); err != nil {
		return err
	}

	r.Size = size

	attr, err := r.encode()
	if err == nil {
		// A failover may have happened while the quota was being set, and writing a stale record would overwrite the
		// attachments.
		err = s.checkFence()
	}

	if err != nil {
		return err
	}

	return top.setXattr(volumeAttr, attr)
}
