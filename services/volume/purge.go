package volume

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// expiryPasses is the number of consecutive Purge passes that must find an archive entry expired before it is
	// removed. The interval between passes does not depend on the system clock, so a clock jump does not take away the
	// chance to undelete a volume.
	expiryPasses = 6
	// purgeStep is the number of directory entries that the remover reads at a time.
	purgeStep = 256
	// purgeBudget limits the removals in one pass, so that the pass finishes before its timeout on slow hardware. The
	// next pass continues the work.
	purgeBudget = 2000
	// noTrashPrefix marks the entries of .purge whose files have no trash time.
	noTrashPrefix = "no-trash-"
)

// expiry counts, for each archive entry, the consecutive passes that found it expired. It is guarded by
// Store.changeLock.
type expiry map[string]int

// PurgeResult is the result of one Purge pass.
type PurgeResult struct {
	// Volumes lists the archive IDs of the volumes that expired.
	Volumes []string
	// Removed counts the removed files and directories. More is true if some remain for the next pass.
	Removed int
	More    bool
}

// Purge runs one pass. It moves entries that have been expired for expiryPasses passes from the archive to .purge,
// then removes a batch of the contents of .purge. Removed files bypass MooseFS's trash.
//
// If resume is true, Purge only continues the removal after a pass that reported More. Such passes follow in quick
// succession, so they must not count toward expiryPasses.
func (s *Store) Purge(ctx context.Context, resume bool) (PurgeResult, error) {
	var volumes []string

	if !resume {
		var err error

		volumes, err = s.expired(ctx)
		if err != nil {
			return PurgeResult{}, err
		}
	}

	return s.remove(ctx, volumes)
}

func (s *Store) expired(ctx context.Context) ([]string, error) {
	return mutate(ctx, s, "purge deleted volumes", func(_ context.Context, t *tree) ([]string, error) {
		return s.expire(t)
	})
}

// remove removes a batch of the contents of .purge. volumes lists the archive IDs that this pass moved there.
func (s *Store) remove(ctx context.Context, volumes []string) (PurgeResult, error) {
	// No other operation uses the contents of .purge, so this does not take the change lock.
	return withTree(ctx, s, "remove purged volumes", func(ctx context.Context, t *tree) (PurgeResult, error) {
		purge, err := t.track(t.volumes.sub(purgeDir))
		if err != nil {
			return PurgeResult{}, err
		}

		// Stop well before the call's timeout, so that a long removal is not mistaken for a hung mount.
		ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout/2)
		defer cancel()

		w := remover{purge: purge, tools: s.opts.Tools, newID: s.opts.NewID, budget: purgeBudget}

		err = w.pass(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			w.more, err = true, nil // the end of the pass interrupted a tool
		}

		return PurgeResult{Volumes: volumes, Removed: w.removed, More: w.more}, err
	})
}

// expire moves expired archive entries, and the leftovers of interrupted creations, to .purge.
func (s *Store) expire(t *tree) ([]string, error) {
	archive, err := t.track(t.volumes.mkdir(archiveDir, 0o700))
	if err != nil {
		return nil, err
	}

	purge, err := t.track(t.volumes.mkdir(purgeDir, 0o700))
	if err != nil {
		return nil, err
	}

	entries, err := archive.names(0)
	if err != nil {
		return nil, err
	}

	seen := expiry{}

	var out []string

	for _, entry := range entries {
		id, err := parseArchiveID(entry)
		if err != nil || s.opts.Now().Before(id.expires) {
			continue
		}

		seen[entry] = s.expiry[entry] + 1
		if seen[entry] < expiryPasses {
			continue
		}

		if err := archive.rename(entry, purge, s.opts.NewID()); err != nil {
			return out, err
		}

		out = append(out, entry)
	}

	s.expiry = seen

	return out, s.discardUnfinished(t)
}

// discardUnfinished discards the leftovers of interrupted volume and snapshot creations. The caller holds
// Store.changeLock, so no creation is in progress.
func (s *Store) discardUnfinished(t *tree) error {
	names, err := t.volumes.names(0)
	if err != nil {
		return err
	}

	snapshots, err := t.track(t.volumes.sub(snapshotDir))
	if err != nil && !isNotExist(err) {
		return err
	}

	if err == nil {
		unfinished, err := snapshots.names(0)
		if err != nil {
			return err
		}

		if err := s.discardCreating(t, snapshots, unfinished); err != nil {
			return err
		}
	}

	return s.discardCreating(t, t.volumes, names)
}

func (s *Store) discardCreating(t *tree, parent dir, names []string) error {
	for _, name := range names {
		if strings.HasPrefix(name, creatingPrefix) {
			if err := s.discard(t, parent, name); err != nil {
				return err
			}
		}
	}

	return nil
}

// remover empties .purge. It descends at most one level: it renames a non-empty subdirectory into .purge and handles
// it later. Its stack depth and open files therefore do not depend on the depth of the user's tree, and it can stop at
// any point.
type remover struct {
	purge   dir
	tools   Tools
	newID   func() string
	budget  int
	removed int
	more    bool
}

// pass removes entries until it can remove no more or the budget is exhausted.
func (w *remover) pass(ctx context.Context) error {
	for {
		before := w.removed

		names, err := w.purge.names(purgeStep)
		if err != nil {
			return err
		}

		var errs []error

		for _, name := range names {
			if ctx.Err() != nil || w.budget <= 0 {
				w.more = true

				return errors.Join(errs...)
			}

			if err := w.removeEntry(ctx, name); err != nil {
				errs = append(errs, err)
			}
		}

		if len(names) == 0 || w.removed == before && len(errs) > 0 {
			return errors.Join(errs...)
		}
	}
}

// removeEntry removes one entry of .purge, or some of its contents.
func (w *remover) removeEntry(ctx context.Context, name string) error {
	w.budget--

	err := w.purge.remove(name)
	if err == nil {
		w.removed++

		return nil
	}

	if !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.EEXIST) {
		return err
	}

	top, err := w.purge.sub(name)
	if err != nil {
		return err
	}

	defer top.Close()

	if !strings.HasPrefix(name, noTrashPrefix) {
		return w.bypassTrash(ctx, top, name)
	}

	for ctx.Err() == nil && w.budget > 0 {
		names, err := top.names(purgeStep)
		if err != nil || len(names) == 0 {
			return err
		}

		for _, child := range names {
			if err := w.removeChild(top, child); err != nil {
				return fmt.Errorf("remove purged entry: %w", err)
			}
		}
	}

	return nil
}

// bypassTrash makes the removal of an entry free its space, and marks the entry so that the master walks it only
// once. It removes a snapshot's files in one change: unlinking them could not keep up with a schedule.
func (w *remover) bypassTrash(ctx context.Context, top dir, name string) error {
	attr, err := top.getXattr(snapshotAttr)
	if err != nil {
		return err
	}

	if data, err := top.sub(dataDir); err == nil && data.Close() == nil && attr != nil {
		// What this leaves is removed file by file.
		_ = w.tools.RemoveSnapshot(ctx, top.File, dataDir)
	}

	if err := w.tools.SetTrashTime(ctx, top.File, 0, true); err != nil {
		return err
	}

	return w.purge.rename(name, w.purge, noTrashPrefix+w.newID())
}

// removeChild removes top/name, or moves it up into .purge if it is a non-empty directory.
func (w *remover) removeChild(top dir, name string) error {
	w.budget--

	err := top.remove(name)
	if errors.Is(err, unix.ENOTEMPTY) || errors.Is(err, unix.EEXIST) {
		return top.rename(name, w.purge, noTrashPrefix+w.newID())
	}

	if err == nil {
		w.removed++
	}

	return err
}
