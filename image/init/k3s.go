package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// k3sVersionDir matches the directories into which k3s unpacks itself: a SHA-256, with a suffix while incomplete.
var k3sVersionDir = regexp.MustCompile(`^[0-9a-f]{64}(-tmp)?$`)

// pruneK3sVersions removes the unpacked k3s versions in dir except "current" and "previous". k3s unpacks each version
// onto the card and never removes one, but unpacks a missing one again (extract in its cmd/k3s/main.go). No pod runs
// yet, so no program in these directories is in use.
func pruneK3sVersions(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var keep []string
	for _, link := range []string{"current", "previous"} {
		if target, err := os.Readlink(filepath.Join(dir, link)); err == nil {
			keep = append(keep, filepath.Base(target))
		}
	}
	if len(keep) == 0 {
		return nil // the version in use is unknown
	}
	var errs []error
	for _, entry := range entries {
		if entry.IsDir() && k3sVersionDir.MatchString(entry.Name()) && !slices.Contains(keep, entry.Name()) {
			errs = append(errs, removeK3sVersion(filepath.Join(dir, entry.Name())))
		}
	}
	return errors.Join(errs...)
}

// removeK3sVersion renames the directory first, because k3s would take what a power cut leaves of it for complete.
func removeK3sVersion(path string) error {
	if strings.HasSuffix(path, "-tmp") {
		return os.RemoveAll(path)
	}
	incomplete := path + "-tmp"
	if err := os.RemoveAll(incomplete); err != nil {
		return err
	}
	if err := os.Rename(path, incomplete); err != nil {
		return err
	}
	return os.RemoveAll(incomplete)
}
