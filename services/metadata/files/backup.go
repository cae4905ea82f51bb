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
	"time"

	"golang.org/x/sys/unix"
)

// Backups are the copies that a node makes of what it serves, each in a directory
// of its own below Dir, called TIME-NODE. Others may keep theirs beside them.
type Backups struct {
	Dir string
	// Spare is how many bytes stay free there.
	Spare int64
	// Places of the node that makes them.
	Places Places
}

// backupTime is the part of a backup's name that says when it was made, in UTC.
const backupTime = "20060102T150405Z"

// unfinished is where a backup is gathered, and from where one is removed. It
// begins with a dot: it is no source.
func (b Backups) unfinished() string { return filepath.Join(b.Dir, unfinishedPrefix+b.Places.Node) }

const unfinishedPrefix = ".unfinished-"

// made returns this node's backups, the newest first.
func (b Backups) made() ([]string, error) {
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

// timeOf a backup of this node. Anything else is not touched.
func (b Backups) timeOf(name string) (time.Time, bool) {
	text, ours := strings.CutSuffix(name, "-"+b.Places.Node)
	if !ours {
		return time.Time{}, false
	}

	at, err := time.Parse(backupTime, text)

	return at, err == nil
}

// Newest says when the last backup was made; zero if there is none.
func (b Backups) Newest() (time.Time, error) {
	names, err := b.made()
	if err != nil {
		return time.Time{}, fmt.Errorf("look for backups of the metadata: %w", err)
	}

	if len(names) == 0 {
		return time.Time{}, nil
	}

	at, _ := b.timeOf(names[0])

	return at, nil
}

// Make a backup of what the replica on this node holds. It must reach the version.
//
// While it writes to Dir, which may hang, nothing of the replica is open (readFile),
// so that this can be unmounted.
func (b Backups) Make(ctx context.Context, now time.Time, version uint64) (Source, error) {
	source, err := b.make(ctx, now, version)
	if err != nil {
		return source, fmt.Errorf("back up the metadata to %s: %w", b.Dir, err)
	}

	return source, nil
}

func (b Backups) make(ctx context.Context, now time.Time, version uint64) (Source, error) {
	// It is not made here: it may be the mount point of what isn't mounted.
	_, err := os.ReadDir(b.Dir)
	if err != nil {
		return Source{}, err
	}

	path := filepath.Join(b.Dir, now.UTC().Format(backupTime)+"-"+b.Places.Node)

	_, err = os.Lstat(path)
	if !errors.Is(err, os.ErrNotExist) {
		return Source{}, fmt.Errorf("%s is there already", path)
	}

	err = b.makeRoom(now)
	if err != nil {
		return Source{}, err
	}

	source, err := b.Places.CopyReplica(ctx, b.unfinished())

	switch {
	case err != nil:
	case source.Problem != "":
		err = errors.New(source.Problem)
	case source.Version < version:
		err = fmt.Errorf("it reaches version %d, and version %d was served before it began", source.Version, version)
	default:
		err = os.Rename(b.unfinished(), path)
	}

	if err != nil {
		// What stays is removed by the next attempt.
		_ = os.RemoveAll(b.unfinished())

		return Source{}, err
	}

	source.Name, source.Path = b.Places.Node+"/"+backupPrefix+filepath.Base(path), path

	return source, syncPath(b.Dir)
}

// makeRoom for the next backup in the place of the oldest ones, if that is enough. The last one stays until there is
// another.
func (b Backups) makeRoom(now time.Time) error {
	err := os.RemoveAll(b.unfinished())
	if err != nil {
		return err
	}

	room, err := RoomAt(b.Dir)
	if err != nil {
		return err
	}

	// The master has just saved all, so little follows.
	missing := sizeOf(b.Places.Data, "metadata.mfs.back", "changelog.0.mfs", "changelog.1.mfs") + b.Spare - room

	names, err := b.byAge(now)
	if err != nil {
		return err
	}

	var spare []string

	for _, name := range slices.Backward(names[min(1, len(names)):]) {
		if missing <= 0 {
			break
		}

		spare = append(spare, name)
		missing -= sizeOf(filepath.Join(b.Dir, name))
	}

	if missing > 0 {
		return fmt.Errorf("%d MiB are missing there, with %d MiB to stay free: make room, or keep backups elsewhere (metadata.backup.directory)",
			1+missing>>20, b.Spare>>20)
	}

	for _, name := range spare {
		err = b.remove(name)
		if err != nil {
			return err
		}
	}

	return nil
}

// sizeOf the named files in dir in bytes, or of all that are there.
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

// RoomAt is how many bytes are free where the path is.
func RoomAt(path string) (int64, error) {
	var stat unix.Statfs_t

	err := unix.Statfs(path, &stat)
	if err != nil {
		return 0, fmt.Errorf("look how much room there is at %s: %w", path, err)
	}

	return int64(stat.Bavail) * stat.Bsize, nil
}

// Prune removes all but the newest of this node's backups, as many as keep.
func (b Backups) Prune(keep int, now time.Time) error {
	names, err := b.byAge(now)
	if err != nil {
		return fmt.Errorf("remove old backups of the metadata: %w", err)
	}

	for _, name := range names[min(max(keep, 1), len(names)):] {
		err = b.remove(name)
		if err != nil {
			return err
		}
	}

	return nil
}

// byAge are this node's backups, the newest first. Those that are dated later than now were made by a clock that was
// wrong, and count as the oldest.
func (b Backups) byAge(now time.Time) ([]string, error) {
	names, err := b.made()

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
	// What is half removed must not pass for a backup.
	err := os.RemoveAll(b.unfinished())
	if err == nil {
		err = os.Rename(filepath.Join(b.Dir, name), b.unfinished())
	}

	if err == nil {
		err = os.RemoveAll(b.unfinished())
	}

	if err != nil {
		return fmt.Errorf("remove the old backup %s of the metadata: %w", name, err)
	}

	return nil
}

// KeepReplica copies what a replica of the node holds into a directory of its own below dir: what a start needs, or all
// of it where something is missing in between. The same content is kept once.
func (p Places) KeepReplica(ctx context.Context, dir string) (Source, error) {
	unfinished := filepath.Join(dir, ".replica")

	source, err := p.copyForKeeps(ctx, unfinished)
	if err != nil {
		// What stays is removed by the next attempt.
		_ = os.RemoveAll(unfinished)

		return Source{}, err
	}

	name := fmt.Sprintf("replica-%016x-%d", source.ID, source.Version)
	source.Name, source.Path = p.Node+"/"+backupPrefix+name, filepath.Join(dir, name)

	err = os.Rename(unfinished, source.Path)
	if errors.Is(err, fs.ErrExist) || errors.Is(err, unix.ENOTEMPTY) {
		return source, os.RemoveAll(unfinished)
	}

	return source, errors.Join(err, syncPath(dir))
}

func (p Places) copyForKeeps(ctx context.Context, dir string) (Source, error) {
	original, err := ReadSource(p.Data)
	if err != nil || original.Problem == "" || original.Version == 0 {
		return p.CopyReplica(ctx, dir)
	}

	err = copyDirectory(p.Data, dir)
	if err == nil {
		err = date(dir, original.Time)
	}

	return original, err
}
