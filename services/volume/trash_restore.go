package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"antler/api/events"
)

// TrashRestore is the progress or the result of RestoreTrash.
type TrashRestore struct {
	// Skipped counts the files that stay in the trash because their path is taken.
	Total, Restored, Skipped Amount
	// Taken lists the first of those paths.
	Taken []string
}

const (
	maxTaken = 20
	// maxRestore limits the memory that one restore takes.
	maxRestore = 250_000
)

// RestoreTrash restores the most recently deleted of the selected files of each path, below the volume's directory to
// ("" for the top). It never replaces a file. Repeating an interrupted call restores the rest.
func (s *Store) RestoreTrash(ctx context.Context, selection TrashSelection, to string, progress func(TrashRestore)) (TrashRestore, error) {
	var out TrashRestore

	op := "restore from " + selection.String()

	to, err := cleanRelative(cmp.Or(to, "/"))
	if err != nil {
		return out, classify(op, err)
	}

	v, err := s.Get(ctx, selection.Volume)
	if err != nil {
		return out, err
	}

	// Older files are those of a former volume with this name.
	if len(selection.Inodes) == 0 && selection.Since.IsZero() {
		selection.Since = v.Created
	}

	files, err := s.latestVersions(ctx, selection)
	if err != nil {
		return out, classify(op, err)
	}

	for i, f := range files {
		out.Total, files[i].Path = out.Total.plus(f), path.Join(to, f.Path)
	}

	// Short batches let other changes, such as attachments, take the change lock in between.
	for out.handled() < len(files) {
		progress(out)

		before := out

		out, err = mutate(ctx, s, op, func(ctx context.Context, t *tree) (TrashRestore, error) {
			return s.restoreBatch(ctx, t, v, files[before.handled():], before)
		})
		if err != nil {
			return out, err
		}
	}

	if out.Restored.Files > 0 {
		s.opts.Emit(events.TrashRestored, fmt.Sprintf("%d files were restored from %s", out.Restored.Files, selection))
	}

	return out, nil
}

func (r TrashRestore) handled() int { return int(r.Restored.Files + r.Skipped.Files) }

// latestVersions returns the most recently deleted file of each selected path, sorted by path.
func (s *Store) latestVersions(ctx context.Context, selection TrashSelection) ([]TrashFile, error) {
	latest := map[string]TrashFile{}

	err := s.readTrash(ctx, selection, func(f TrashFile) {
		if have, found := latest[f.Path]; len(latest) <= maxRestore && (!found || newestFirst(f, have) < 0) {
			latest[f.Path] = f
		}
	})
	if len(latest) > maxRestore {
		return nil, failf(ErrPrecondition, "more than %d files are selected: restore one directory or time range at a time", maxRestore)
	}

	return slices.SortedFunc(maps.Values(latest), func(a, b TrashFile) int { return strings.Compare(a.Path, b.Path) }), err
}

// restoreBatch handles the first of the files, and adds them to out.
func (s *Store) restoreBatch(ctx context.Context, t *tree, v Volume, files []TrashFile, out TrashRestore) (TrashRestore, error) {
	r, data, err := loadWithData(t.volumes, v.Name, v.Name)
	if err != nil {
		return out, err
	}
	defer data.Close()

	if r.ID != v.ID {
		return out, failf(ErrNotFound, "volume %s now has a different ID", v.Name)
	}

	info, err := t.masterInfo()
	if err != nil {
		return out, err
	}

	conn, err := s.opts.Master.DialTrash(ctx, info)
	if err != nil {
		return out, err
	}
	defer conn.Close()

	end := s.opts.Now().Add(s.opts.Timeout / 3)

	for _, f := range files[:min(batchSize, len(files))] {
		switch err := restoreFile(ctx, conn, data, f.Path, f); {
		case err == nil:
			out.Restored = out.Restored.plus(f)
		case errors.Is(err, unix.EEXIST), errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP):
			if out.Skipped = out.Skipped.plus(f); len(out.Taken) < maxTaken {
				out.Taken = append(out.Taken, f.Path)
			}
		case errors.Is(err, unix.EDQUOT):
			return out, failf(ErrPrecondition, "%q would exceed the volume's quota (%d files were restored before it): expand the volume or delete files, and repeat the restore",
				f.Path, out.Restored.Files)
		default:
			return out, fmt.Errorf("%q (%d files were restored before it): %w", f.Path, out.Restored.Files, err)
		}

		if s.opts.Now().After(end) {
			break
		}
	}

	return out, nil
}

// restoreFile links f at the path rest below parent. It returns EEXIST if that path is taken.
func restoreFile(ctx context.Context, conn TrashConn, parent dir, rest string, f TrashFile) error {
	name, rest, deeper := strings.Cut(rest, "/")
	if deeper {
		sub, err := parent.sub(name)
		if isNotExist(err) {
			sub, err = recreate(parent, name, f)
		}

		if err != nil {
			return err
		}
		defer sub.Close()

		return restoreFile(ctx, conn, sub, rest, f)
	}

	var st unix.Stat_t

	err := parent.do("stat", name, func() error { return unix.Fstatat(int(parent.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW) })
	if !isNotExist(err) {
		return cmp.Or[error](err, unix.EEXIST)
	}

	if err := parent.do("stat", ".", func() error { return unix.Fstat(int(parent.Fd()), &st) }); err != nil {
		return err
	}

	return conn.Recover(ctx, f.Inode, uint32(st.Ino), name)
}

// recreate creates a directory for the owner of f, because the trash keeps no directories. The directory gets its
// name last, so that an interruption cannot leave it to root; the next attempt reuses the temporary one.
func recreate(parent dir, name string, f TrashFile) (dir, error) {
	const temporary = ".antler-restoring"

	sub, err := parent.mkdir(temporary, 0o750)
	if err != nil {
		return dir{}, err
	}

	if err := errors.Join(sub.Chown(int(f.UID), int(f.GID)), sub.Close()); err != nil {
		return dir{}, err
	}

	if err := parent.rename(temporary, parent, name); err != nil {
		return dir{}, errors.Join(err, parent.remove(temporary))
	}

	return parent.sub(name)
}
