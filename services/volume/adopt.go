package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"antler/api/events"
)

// Adopt turns an existing directory and its contents into the volume described by spec. from is the directory's path
// from the MooseFS root. The directory is renamed, not copied. It keeps its mode and owner, and its contents keep
// their storage class and trash time. If spec has no size or no inode limit, the directory's own quota supplies it.
//
// The rename is the commit point. If Adopt is interrupted before it, the directory is still at its original path;
// after it, the volume is complete. A retry finishes the adoption or returns the volume.
func (s *Store) Adopt(ctx context.Context, spec Spec, from string) (Volume, error) {
	op := fmt.Sprintf("adopt %.200q as volume %.*s", from, MaxName, spec.Name)

	components, err := parsePath(from)
	if err == nil {
		err = CheckName(spec.Name)
	}

	if err != nil {
		return Volume{}, classify(op, err)
	}

	return mutate(ctx, s, op, func(ctx context.Context, t *tree) (Volume, error) {
		if err := t.removeStub(spec.Name); err != nil {
			return Volume{}, err
		}

		have, err := t.load(t.volumes, spec.Name, spec.Name)

		switch {
		case err == nil:
			return s.matchAdopted(ctx, t, have, spec, from)
		case !errors.Is(err, ErrNotFound):
			return Volume{}, err
		}

		r, err := s.adopt(ctx, t, spec, from, components)
		if err != nil {
			return Volume{}, err
		}

		s.opts.Emit(events.VolumeAdopted, fmt.Sprintf("directory %q was adopted as volume %s with %d bytes", from, r.Name, r.Size))

		return s.withUsage(ctx, t, r)
	})
}

// matchAdopted returns the existing volume if it matches spec and from, and ErrExists otherwise.
func (s *Store) matchAdopted(ctx context.Context, t *tree, have record, spec Spec, from string) (Volume, error) {
	if spec.Size == 0 {
		spec.Size = have.Size
	}

	want, err := spec.toRecord(s.opts.Defaults)
	if err != nil {
		return Volume{}, err
	}

	want.Adopted = from

	return s.matchExisting(ctx, t, have, want)
}

// adopt turns the directory into a volume whose name is still free.
func (s *Store) adopt(ctx context.Context, t *tree, spec Spec, from string, components []string) (record, error) {
	parent, source, err := t.walk(components)
	if err != nil {
		return record{}, err
	}

	if err := t.checkUnexported(func(e Export) bool { return strings.HasPrefix(e.Path+"/", from+"/") }); err != nil {
		return record{}, err
	}

	r, err := s.adoptionRecord(ctx, source, spec)
	if err != nil {
		return record{}, err
	}

	r.Adopted, r.ID, r.Created = from, s.opts.NewID(), s.opts.Now().UTC().Truncate(time.Second)

	// Configure the directory before moving it, so that an unknown storage class fails early.
	if err := s.configure(ctx, t, source.File, r, recursion{}); err != nil {
		return record{}, err
	}

	stub, err := s.createStub(t, r)
	if err != nil {
		return record{}, err
	}

	if err := s.move(t, parent, components[len(components)-1], source, stub); err != nil {
		// The stub is removed only if it is empty: a rename that MooseFS did not answer may have succeeded.
		return record{}, errors.Join(err, t.removeStub(r.Name))
	}

	return r, nil
}

// adoptionRecord returns the record for spec, taking unset limits from the directory's quota. It rejects limits below
// the directory's current usage.
func (s *Store) adoptionRecord(ctx context.Context, source dir, spec Spec) (record, error) {
	quotas, err := s.opts.Tools.Quotas(ctx, []*os.File{source.File})
	if err != nil {
		return record{}, err
	}

	q := quotas[0]

	if spec.Size == 0 {
		spec.Size = q.Limit
	}

	if spec.Size == 0 {
		return record{}, failf(ErrInvalid, "the directory holds %d bytes and has no quota to take the size from: specify a size", q.Used)
	}

	r, err := spec.toRecord(s.opts.Defaults)
	if err != nil {
		return record{}, err
	}

	if r.InodeLimit == 0 {
		r.InodeLimit = q.InodeLimit
	}

	if q.Used > r.Size {
		return record{}, failf(ErrPrecondition, "the directory holds %d bytes, which exceeds the size of %d: specify a larger size", q.Used, r.Size)
	}

	return r, q.checkInodeLimit(ErrPrecondition, r.InodeLimit)
}

// createStub creates a volume directory that has the final record but no data directory. The store does not treat it
// as a volume until the data is moved in.
func (s *Store) createStub(t *tree, r record) (dir, error) {
	name := creatingPrefix + r.Name

	if err := s.discard(t, t.volumes, name); err != nil {
		return dir{}, err
	}

	top, err := t.track(t.volumes.mkdir(name, 0o755))
	if err != nil {
		return dir{}, err
	}

	attr, err := r.encode()
	if err != nil {
		return dir{}, err
	}

	if err := top.setXattr(volumeAttr, attr); err != nil {
		return dir{}, errors.Join(err, s.discard(t, t.volumes, name))
	}

	return top, t.volumes.rename(name, t.volumes, r.Name)
}

// removeStub removes the named stub, if an interrupted adoption left one, so that a retry can use different settings.
func (t *tree) removeStub(name string) error {
	top, err := t.volumes.sub(name)
	if err != nil {
		return nil //nolint:nilerr // the caller's load reports what is there
	}

	defer top.Close()

	attr, err := top.getXattr(volumeAttr)
	if err != nil || attr == nil {
		return err
	}

	if r, err := parseRecord(attr); err != nil || r.Adopted == "" {
		return nil //nolint:nilerr // as above
	}

	// The removal itself fails if the stub is no longer empty, so this check cannot race.
	left, err := top.names(1)
	if err != nil || len(left) > 0 {
		return err
	}

	return t.volumes.remove(name)
}

// move renames parent/name, which is open as source, into the stub.
func (s *Store) move(t *tree, parent dir, name string, source, stub dir) error {
	if err := s.checkFence(); err != nil {
		return err
	}

	if err := parent.rename(name, stub, dataDir); err != nil {
		return err
	}

	moved, err := t.track(stub.sub(dataDir))
	if err == nil && sameDir(moved, source) {
		return nil
	}

	// The directory was replaced after it was opened. Undo the rename.
	return errors.Join(failf(ErrPrecondition, "the directory was replaced during the adoption: check the path and retry"),
		err, stub.rename(dataDir, parent, name))
}

func sameDir(a, b dir) bool {
	one, err := a.Stat()
	if err != nil {
		return false
	}

	other, err := b.Stat()

	return err == nil && os.SameFile(one, other)
}
