package volume

import (
	"context"
	"fmt"
	"sync"

	"antler/api/events"
)

// PurgeTrash permanently removes the selected files. It calls progress after each, one call at a time. Repeating an
// interrupted call removes the rest.
//
// MooseFS keeps the data of an open file, and mfsmount reports a file as open for 11 minutes after its last use
// (ACQFILES_MAX_AGE in mastercomm.c). truncate frees that data too, even if a program does still use it.
func (s *Store) PurgeTrash(ctx context.Context, selection TrashSelection, truncate bool, progress func(Amount)) (Amount, error) {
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

		// Truncate only after the removal, which proves that the file was not restored since it was listed.
		err := conn.Remove(ctx, f.Inode)
		if err == nil && truncate {
			err = conn.Truncate(ctx, f.Inode)
		}

		if err != nil && !isNotExist(err) {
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
