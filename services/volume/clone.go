package volume

import (
	"cmp"
	"context"
	"errors"
)

// Clone is Create for a source that is given by name only. Settings that spec leaves unset are those of the source
// volume or, if only its snapshot remains, the defaults.
func (s *Store) Clone(ctx context.Context, spec Spec) (Volume, error) {
	if (spec.Source.Volume == "") == (spec.Source.Snapshot == "") {
		return Volume{}, failf(ErrInvalid, "clone: specify either a volume or a snapshot as the source")
	}

	origin, err := s.resolveSource(ctx, &spec)
	if err != nil {
		return Volume{}, err
	}

	if origin != nil {
		spec.TrashTime = cmp.Or(spec.TrashTime, &origin.TrashTime)

		if spec.Copies == 0 && spec.StorageClass == "" {
			if spec.Copies = origin.Copies; spec.Copies == 0 {
				spec.StorageClass = origin.StorageClass
			}
		}
	}

	if _, err := s.Create(ctx, spec); err != nil {
		return Volume{}, err
	}

	return s.Get(ctx, spec.Name)
}

// resolveSource sets the source's ID and the default size. It returns the volume that the data comes from, or nil if
// that was deleted.
func (s *Store) resolveSource(ctx context.Context, spec *Spec) (*Volume, error) {
	if spec.Source.Volume != "" {
		origin, err := s.Get(ctx, spec.Source.Volume)
		spec.Source.ID, spec.Size = origin.ID, cmp.Or(spec.Size, origin.Size)

		return &origin, err
	}

	snapshot, err := s.GetSnapshot(ctx, spec.Source.Snapshot)
	if err != nil {
		return nil, err
	}

	spec.Source.ID, spec.Size = snapshot.ID, cmp.Or(spec.Size, snapshot.Size)

	origin, err := s.Get(ctx, snapshot.Volume)
	if errors.Is(err, ErrNotFound) || err == nil && origin.ID != snapshot.VolumeID {
		return nil, nil
	}

	return &origin, err
}
