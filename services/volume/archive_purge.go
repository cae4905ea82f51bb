package volume

import (
	"context"
	"fmt"

	"antler/api/events"
)

// PurgeArchived removes a deleted volume before it expires. PurgeController frees its files. It returns
// ErrNotFound if the archive ID does not exist.
func (s *Store) PurgeArchived(ctx context.Context, archived string) error {
	const op = "purge deleted volume"

	id, err := parseArchiveID(archived)
	if err != nil {
		return classify(op, err)
	}

	_, err = mutate(ctx, s, op+" "+id.name, func(_ context.Context, t *tree) (struct{}, error) {
		archive, err := t.track(t.volumes.mkdir(archiveDir, 0o700))
		if err != nil {
			return struct{}{}, err
		}

		if _, err := t.load(archive, archived, id.name); err != nil {
			return struct{}{}, err
		}

		if err := s.discard(t, archive, archived); err != nil {
			return struct{}{}, err
		}

		s.opts.Emit(events.VolumePurged, fmt.Sprintf("deleted volume %s was purged on request", id.name))

		return struct{}{}, nil
	})

	return err
}
