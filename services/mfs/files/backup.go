package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Backups manages the metadata backups that the active node makes of its replica. Each backup is a directory below Dir
// named TIME-NODE. Other nodes may share Dir.
type Backups struct {
	Dir string
	// Reserve is the number of bytes that must stay free in Dir.
	Reserve int64
	// Paths belongs to the node that makes the backups.
	Paths Paths
}

// backupTime is the layout of the UTC timestamp in a backup's name.
const backupTime = "20060102T150405Z"

// tempDir returns the directory that holds a backup while it is being written or removed. Its name begins with a dot,
// so it is never listed as a source.
func (b Backups) tempDir() string { return filepath.Join(b.Dir, unfinishedPrefix+b.Paths.Node) }

const unfinishedPrefix = ".unfinished-"

// list returns the names of this node's backups, newest first.
func (b Backups) list() ([]string, error) {
	entries, err := os.ReadDir(b.Dir)
	if err != nil {
		return nil, err
	}

	var names []string

	for _, entry := range entries {
		if _, ours := b.timeOf(entry.Name()); ours && entry.IsDir() {
			names = append(names, entry.Name())
		}
	}

	slices.Sort(names)
	slices.Reverse(names)

	return names, nil
}

// timeOf returns the time in a backup's name. It returns false unless the name is that of a backup by this node; such
// entries are never touched.
func (b Backups) timeOf(name string) (time.Time, bool) {
	text, ours := strings.CutSuffix(name, "-"+b.Paths.Node)
	if !ours {
		return time.Time{}, false
	}

	at, err := time.Parse(backupTime, text)

	return at, err == nil
}

// Newest returns the time of this node's latest backup, or the zero time if there is none.
func (b Backups) Newest() (time.Time, error) {
	names, err := b.list()
	if err != nil {
		return time.Time{}, fmt.Errorf("list metadata backups: %w", err)
	}

	if len(names) == 0 {
		return time.Time{}, nil
	}

	at, _ := b.timeOf(names[0])

	return at, nil
}

// Make backs up this node's replica. It fails unless the backup reaches at least the given version.
//
// Writing to Dir may hang. No file of the replica is open during a write (see readFile), so the replica can still be
// unmounted.
func (b Backups) Make(ctx context.Context, now time.Time, version uint64) (Source, error) {
	source, err := b.make(ctx, now, version)
	if err != nil {
		return source, fmt.Errorf("back up the metadata to %s: %w", b.Dir, err)
	}

	return source, nil
}

func (b Backups) make(ctx context.Context, now time.Time, version uint64) (Source, error) {
	// Do not create Dir: it may belong to a file system that is not mounted.
	_, err := os.ReadDir(b.Dir)
	if err != nil {
		return Source{}, err
	}

	path := filepath.Join(b.Dir, now.UTC().Format(backupTime)+"-"+b.Paths.Node)

	_, err = os.Lstat(path)
	if !errors.Is(err, os.ErrNotExist) {
		return Source{}, fmt.Errorf("%s already exists", path)
	}

	err = b.ensureSpace(now)
	if err != nil {
		return Source{}, err
	}

	source, err := b.Paths.CopyReplica(ctx, b.tempDir())

	switch {
	case err != nil:
	case source.Problem != "":
		err = errors.New(source.Problem)
	case source.Version < version:
		err = fmt.Errorf("the backup reaches version %d, but the master had reached version %d before it started", source.Version, version)
	default:
		err = os.Rename(b.tempDir(), path)
	}

	if err != nil {
		// The next attempt removes any leftovers.
		_ = os.RemoveAll(b.tempDir())

		return Source{}, err
	}

	source.Name, source.Path = b.Paths.Node+"/"+backupPrefix+filepath.Base(path), path

	return source, syncPath(b.Dir)
}

// ensureSpace removes the oldest backups to free space for the next one. It removes none unless that frees enough
// space, and it never removes the newest.
func (b Backups) ensureSpace(now time.Time) error {
	err := os.RemoveAll(b.tempDir())
	if err != nil {
		return err
	}

	free, err := FreeSpace(b.Dir)
	if err != nil {
		return err
	}

	// The master has just written a dump, so the changelogs after it are short.
	shortfall := sizeOf(b.Paths.Data, "metadata.mfs.back", "changelog.0.mfs", "changelog.1.mfs") + b.Reserve - free

	names, err := b.byAge(now)
	if err != nil {
		return err
	}

	var removable []string

	for _, name := range slices.Backward(names[min(1, len(names)):]) {
		if shortfall <= 0 {
			break
		}

		removable = append(removable, name)
		shortfall -= sizeOf(filepath.Join(b.Dir, name))
	}

	if shortfall > 0 {
		return fmt.Errorf("%d MiB more free space is needed, including a reserve of %d MiB: free some space, or store backups elsewhere (metadata.backup.directory)",
			1+shortfall>>20, b.Reserve>>20)
	}

	for _, name := range removable {
		err = b.remove(name)
		if err != nil {
			return err
		}
	}

	return nil
}

// sizeOf returns the total size in bytes of the named files in dir, or of all its entries if names is empty.
func sizeOf(dir string, names ...string) int64 {
	var size int64

	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && (len(names) == 0 || slices.Contains(names, entry.Name())) {
			size += info.Size()
		}
	}

	return size
}

// Prune removes this node's backups except the newest keep. It always keeps at least one.
func (b Backups) Prune(keep int, now time.Time) error {
	names, err := b.byAge(now)
	if err != nil {
		return fmt.Errorf("remove old metadata backups: %w", err)
	}

	for _, name := range names[min(max(keep, 1), len(names)):] {
		err = b.remove(name)
		if err != nil {
			return err
		}
	}

	return nil
}

// byAge returns the names of this node's backups, newest first. Backups dated after now were made with a wrong clock
// and count as the oldest.
func (b Backups) byAge(now time.Time) ([]string, error) {
	names, err := b.list()

	ahead := func(name string) bool {
		at, _ := b.timeOf(name)

		return at.After(now)
	}

	return slices.Concat(
		slices.DeleteFunc(slices.Clone(names), ahead),
		slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !ahead(name) }),
	), err
}

func (b Backups) remove(name string) error {
	// Rename first, so that a partly removed directory is never mistaken for a backup.
	err := os.RemoveAll(b.tempDir())
	if err == nil {
		err = os.Rename(filepath.Join(b.Dir, name), b.tempDir())
	}

	if err == nil {
		err = os.RemoveAll(b.tempDir())
	}

	if err != nil {
		return fmt.Errorf("remove old metadata backup %s: %w", name, err)
	}

	return nil
}

// PreserveReplica copies this node's replica to a new directory below dir. It copies only the files that mfsmaster
// needs to start or, if the changelogs have a gap, all files. The directory is named after the metadata ID and
// version, so the same content is stored only once.
func (p Paths) PreserveReplica(ctx context.Context, dir string) (Source, error) {
	unfinished := filepath.Join(dir, ".replica")

	source, err := p.copyForPreservation(ctx, unfinished)
	if err != nil {
		// The next attempt removes any leftovers.
		_ = os.RemoveAll(unfinished)

		return Source{}, err
	}

	name := fmt.Sprintf("replica-%016x-%d", source.ID, source.Version)
	source.Name, source.Path = p.Node+"/"+backupPrefix+name, filepath.Join(dir, name)

	err = os.Rename(unfinished, source.Path)
	if errors.Is(err, fs.ErrExist) || errors.Is(err, syscall.ENOTEMPTY) {
		return source, os.RemoveAll(unfinished)
	}

	return source, errors.Join(err, syncPath(dir))
}

func (p Paths) copyForPreservation(ctx context.Context, dir string) (Source, error) {
	original, err := ReadSource(p.Data)
	if err != nil || original.Problem == "" || original.Version == 0 {
		return p.CopyReplica(ctx, dir)
	}

	err = copyDirectory(p.Data, dir)
	if err == nil {
		err = setModTimes(dir, original.Time)
	}

	return original, err
}
