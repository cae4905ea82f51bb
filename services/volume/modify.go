package volume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"antler/api/events"
)

// Modification holds the settings that can change while a volume is attached. Zero and nil fields are left unchanged.
type Modification struct {
	// Copies and StorageClass are mutually exclusive. Like TrashTime, they also apply to existing files: MooseFS adds
	// or removes chunk copies until all files comply.
	Copies       int
	StorageClass string
	TrashTime    *time.Duration
	// InodeLimit can be changed but not removed.
	InodeLimit uint64
	// Labels are merged into the existing labels, replacing those with the same key.
	Labels map[string]string
}

// Modify changes the settings of the volume with the given name and ID. It is idempotent.
func (s *Store) Modify(ctx context.Context, name, id string, m Modification) (Volume, error) {
	op := fmt.Sprintf("modify volume %.*s", MaxName, name)

	v, err := s.updateWith(ctx, op, name, id, func(ctx context.Context, t *tree, r *record) error {
		spec := Spec{Name: r.Name, Size: r.Size, Copies: m.Copies, StorageClass: m.StorageClass, TrashTime: m.TrashTime, InodeLimit: m.InodeLimit}
		if m.Copies == 0 && m.StorageClass == "" {
			spec.Copies = r.Copies

			if spec.Copies == 0 {
				spec.StorageClass = r.StorageClass
			}
		}

		if spec.TrashTime == nil {
			spec.TrashTime = new(time.Duration(r.TrashSeconds) * time.Second)
		}

		spec.Labels = maps.Clone(r.Labels)
		if spec.Labels == nil && len(m.Labels) > 0 {
			spec.Labels = map[string]string{}
		}

		maps.Copy(spec.Labels, m.Labels)

		want, err := spec.toRecord(s.opts.Defaults)
		if err != nil {
			return err
		}

		want.ID, want.Created, want.RequestedSize, want.Source, want.Attachments = r.ID, r.Created, r.RequestedSize, r.Source, r.Attachments

		want.RequestedInodes, want.Adopted = r.RequestedInodes, r.Adopted
		if m.InodeLimit == 0 {
			want.InodeLimit = r.InodeLimit
		}

		*r = want

		top, err := t.track(t.volumes.sub(r.Name))
		if err != nil {
			return err
		}

		data, err := t.track(top.sub(dataDir))
		if err != nil {
			return err
		}

		if err := s.checkInodes(ctx, data, ErrPrecondition, m.InodeLimit); err != nil {
			return err
		}

		// Apply only the requested settings recursively, to preserve overrides on files and subdirectories.
		return s.configure(ctx, t, data.File, *r, recursion{class: m.Copies != 0 || m.StorageClass != "", trash: m.TrashTime != nil})
	})
	if err == nil {
		s.opts.Emit(events.VolumeModified, fmt.Sprintf("volume %s has storage class %s, trash time %s and inode limit %d", name, v.StorageClass, v.TrashTime, v.InodeLimit))
	}

	return v, err
}

// update applies f to a volume's record, and writes the record if f reports a change.
func (s *Store) update(ctx context.Context, op, name, id string, f func(*record) (bool, error)) (Volume, error) {
	return s.updateWith(ctx, op, name, id, func(_ context.Context, _ *tree, r *record) error {
		changed, err := f(r)
		if err == nil && !changed {
			return errUnchanged
		}

		return err
	})
}

// errUnchanged makes updateWith skip writing the record.
var errUnchanged = errors.New("unchanged")

func (s *Store) updateWith(ctx context.Context, op, name, id string, f func(context.Context, *tree, *record) error) (Volume, error) {
	if err := CheckName(name); err != nil {
		return Volume{}, classify(op, err)
	}

	return mutate(ctx, s, op, func(ctx context.Context, t *tree) (Volume, error) {
		r, err := t.load(t.volumes, name, name)
		if err != nil {
			return Volume{}, err
		}

		if r.ID != id {
			return Volume{}, failf(ErrNotFound, "volume %s now has a different ID", name)
		}

		err = f(ctx, t, &r)
		if errors.Is(err, errUnchanged) {
			return r.volume(Quota{}), nil
		}

		if err != nil {
			return Volume{}, err
		}

		top, err := t.track(t.volumes.sub(name))
		if err != nil {
			return Volume{}, err
		}

		attr, err := r.encode()
		if err != nil {
			return Volume{}, err
		}

		if err := s.checkFence(); err != nil {
			return Volume{}, err
		}

		return r.volume(Quota{}), top.setXattr(volumeAttr, attr)
	})
}
