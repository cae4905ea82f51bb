package files

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Files that mfsmaster does not need in order to start. oldDumps are the copies of dumps older than the last two
// (BACK_META_KEEP_PREVIOUS), which a running mfsmaster does not need either. partialFiles are left by interrupted
// writes; ".mending" only by earlier releases.
var (
	oldDumps     = []string{"metadata.mfs.back.3", "metadata.mfs.back.2"}
	partialFiles = []string{"metadata.mfs.back.tmp", "metadata.mfs.tmp", ".mending"}
)

// emergency is the file that mfsmaster writes when a regular dump fails. If it is newer than the last dump, it may
// hold changes that the changelog lacks.
const emergency = "metadata.mfs.emergency"

// Prune frees space in dir by removing the dumps, partial files and changelogs that mfsmaster does not need in order
// to start. It returns a description of the removed files, or "" if there were none.
//
// Prune removes nothing unless the dump that mfsmaster would load is complete and synced to disk; mfsmaster itself
// does not sync it. running means that mfsmaster may be using dir, so partial files and the emergency dump are kept.
func Prune(dir string, running bool) (string, error) {
	kept, err := syncLastDump(dir)
	if err != nil || kept == 0 {
		return "", err
	}

	obsolete, err := obsoleteChangelogs(dir, kept)
	if err != nil {
		return "", err
	}

	removable := oldDumps
	if !running {
		removable = slices.Concat(partialFiles, oldDumps, obsoleteEmergencyDump(dir, kept))
	}

	var removed []string

	for _, name := range removable {
		err := os.Remove(filepath.Join(dir, name))
		if err == nil {
			removed = append(removed, name)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("prune metadata files: %w", err)
		}
	}

	for _, path := range obsolete {
		err := os.Remove(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("prune metadata files: %w", err)
		}
	}

	if len(obsolete) > 0 {
		removed = append(removed, fmt.Sprintf("%d old changelogs", len(obsolete)))
	}

	return strings.Join(removed, ", "), nil
}

// obsoleteChangelogs returns the changelogs that end before both version kept and the version of the previous dump.
// The two newest changelogs always stay, for metaloggers to fetch. So does the newest obsolete one, because a running
// master may be rotating the changelogs, renaming each to the next number.
func obsoleteChangelogs(dir string, kept uint64) ([]string, error) {
	before, err := readMetadata(filepath.Join(dir, "metadata.mfs.back.1"))
	if err == nil && before.Version > 0 {
		kept = min(kept, before.Version)
	}

	logs, err := glob(dir, "changelog.*.mfs")
	if err != nil {
		return nil, fmt.Errorf("prune metadata files: %w", err)
	}

	slices.SortFunc(logs, func(a, b string) int { return cmp.Compare(age(a), age(b)) })

	// Changelogs with higher numbers are older.
	newest := slices.IndexFunc(logs, func(log string) bool {
		last, err := lastLine(log)

		return err == nil && age(log) > 1 && last.version > 0 && last.version < kept
	})
	if newest < 0 {
		return nil, nil
	}

	return logs[newest+1:], nil
}

// obsoleteEmergencyDump returns the emergency dump's name if the dump is torn or no newer than version kept.
func obsoleteEmergencyDump(dir string, kept uint64) []string {
	found, err := readMetadata(filepath.Join(dir, emergency))
	if err != nil || found.Version > kept {
		return nil
	}

	return []string{emergency}
}

// syncLastDump syncs the last dump to disk and returns its version, or 0 if it is incomplete.
func syncLastDump(dir string) (version uint64, err error) {
	for _, name := range []string{"metadata.mfs.back", "metadata.mfs"} {
		path := filepath.Join(dir, name)

		found, err := readMetadata(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}

		if err != nil || found.Version == 0 {
			return 0, err
		}

		return found.Version, errors.Join(syncPath(path), syncPath(dir))
	}

	return 0, nil
}

// NextDump estimates how many more bytes mfsmaster's next or current dump needs in dir: the size of the last dump,
// less the part that is already written. It reads no file contents.
func NextDump(dir string) uint64 {
	size := func(name string) int64 {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			return 0
		}

		return info.Size()
	}

	last := max(size("metadata.mfs.back"), size("metadata.mfs"))

	return uint64(max(0, last-size("metadata.mfs.back.tmp")))
}
