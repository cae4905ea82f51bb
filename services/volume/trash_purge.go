package volume

import (
	"context"
	"fmt"
	"sync"

	"antler/api/events"
)

// PurgeTrash permanently removes the selected files. It calls progress after each, one call at a time. Repeating an
// interrupted call removes the rest.
func (s *Store) PurgeTrash(ctx context.Context, selection TrashSelection, progress func(Amount)) (Amount, error) {
	var (
		mu     sync.Mutex
		purged Amount
	)

	err := s.walkTrash(ctx, selection, func(ctx context.Context, conn TrashConn, f TrashFile) error {
		if err := s.checkFence(); err != nil {
			return err
		}

		ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
		defer cancel()

		// The file may have expired since it was listed.
		if err := conn.Remove(ctx, f.Inode); err != nil && !isNotExist(err) {
			return err
		}

		mu.Lock()
		defer mu.Unlock()

		purged = purged.plus(f)
		progress(purged)

		return nil
	})

	if purged.Files > 0 {
		s.opts.Emit(events.TrashPurged, fmt.Sprintf("%d files with %d bytes were purged from %s", purged.Files, purged.Bytes, selection))
	}

	return purged, classify("purge "+selection.String(), err)
}
