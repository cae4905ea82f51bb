package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"antler/services/mfs/files"
)

// dataImage is the name under which mfsmaster keeps its last image while it runs. It replaces the file, and never
// modifies it.
const dataImage = "metadata.mfs.back"

// originName is a file in the data directory. It holds the incarnation and the lineage that the directory belongs to.
const originName = ".origin"

// Prepare makes the data directory hold exactly the committed metadata, for a start of mfsmaster. The caller has
// applied the whole log, and no mfsmaster is running.
func (r *Replica) Prepare() error {
	return r.withFiles(func() error {
		if r.current.Lineage == 0 {
			return nil
		}

		return errors.Join(r.trimSegment(), r.publish(true))
	})
}

// publish links the files into the data directory. It never takes the directory back to an earlier point, because
// mfsmaster or an operator may be using it during a replay. With exact, it also removes images that mfsmaster has saved
// and that were never flushed and checksummed. The caller holds r.mu.
func (r *Replica) publish(exact bool) error {
	ours, err := r.claimDataDir()
	if err == nil && ours {
		err = errors.Join(r.publishImage(exact), r.publishSegments())
	}

	if err != nil {
		return fmt.Errorf("update the data directory: %w", err)
	}

	return nil
}

// claimDataDir moves a data directory with another history aside, and creates a new one. It returns false if the
// directory belongs to a later lineage, which a replay has yet to reach.
func (r *Replica) claimDataDir() (bool, error) {
	lineage, err := r.origin()
	if err != nil || lineage >= r.current.Lineage {
		return lineage == r.current.Lineage, err
	}

	// Remove succeeds only for an empty directory.
	if os.Remove(r.dataDir) != nil {
		if err := files.MoveAside(r.dataDir); err != nil {
			return false, err
		}
	}

	return true, errors.Join(os.Mkdir(r.dataDir, 0o750), os.Chown(r.dataDir, r.owner, r.owner),
		files.WriteSynced(filepath.Join(r.dataDir, originName), fmt.Appendf(nil, "%s %d\n", r.incarnation, r.current.Lineage)))
}

// origin returns the lineage of the data directory, or 0 if it does not belong to this store.
func (r *Replica) origin() (uint64, error) {
	text, err := os.ReadFile(filepath.Join(r.dataDir, originName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}

	// The text of another store is left whole, and is not a number.
	lineage, _ := strconv.ParseUint(strings.TrimPrefix(strings.TrimSpace(string(text)), r.incarnation+" "), 10, 64)

	return lineage, nil
}

func (r *Replica) publishImage(exact bool) error {
	present, _ := files.ImageVersion(filepath.Join(r.dataDir, dataImage))
	if !exact && present >= r.current.Image.Version {
		return nil
	}

	others, err := filepath.Glob(filepath.Join(r.dataDir, "metadata*"))
	err = errors.Join(err, r.link(r.path(r.current.image().name), dataImage))

	for _, path := range others {
		// A running mfsmaster may be writing its next image.
		if name := filepath.Base(path); err == nil && name != dataImage && (exact || name != dataImage+".tmp") {
			err = os.Remove(path)
		}
	}

	return err
}

// publishSegments links the segments as changelog.N.mfs, of which 0 is the newest. It renumbers the oldest first, so
// that every segment has a name at all times.
func (r *Replica) publishSegments() error {
	paths, err := filepath.Glob(r.path(r.current.segmentPrefix() + "*"))
	if err != nil {
		return err
	}

	first := r.path(r.current.segment(r.current.Segments[0]).name)
	paths = slices.DeleteFunc(paths, func(path string) bool { return path < first })

	for i, path := range paths {
		if err := r.link(path, changelogName(len(paths)-1-i)); err != nil {
			return err
		}
	}

	for n := len(paths); os.Remove(filepath.Join(r.dataDir, changelogName(n))) == nil; {
		n++
	}

	return nil
}

func changelogName(n int) string { return fmt.Sprintf("changelog.%d.mfs", n) }

// link atomically makes a name in the data directory refer to the file at path.
func (r *Replica) link(path, name string) error {
	target, temp := filepath.Join(r.dataDir, name), filepath.Join(r.dataDir, ".link")

	want, err := os.Stat(path)
	if err != nil {
		return err
	}

	if present, err := os.Lstat(target); err == nil && os.SameFile(want, present) {
		return nil
	}

	_ = os.Remove(temp)

	if err := os.Link(path, temp); err != nil {
		return err
	}

	return os.Rename(temp, target)
}
