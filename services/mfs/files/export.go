package files

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Export copies the backup directory from, named TIME-NODE, to a directory of the same name below to. The copy gets
// its name only when it is complete and synced. Export then removes the oldest backups in to, from any node, until
// keep remain. Other writers may use to as well, so Export follows no link out of it and leaves entries that are not
// named like backups.
func Export(from string, to *os.Root, keep int) error {
	name := filepath.Base(from)

	_, node, _ := strings.Cut(name, "-")
	unfinished := unfinishedPrefix + node

	err := exportFiles(from, to, unfinished)
	if err == nil {
		err = to.Rename(unfinished, name)
	}

	if err != nil {
		// The next attempt removes any leftovers.
		_ = to.RemoveAll(unfinished)

		return fmt.Errorf("copy %s: %w", name, err)
	}

	others, err := otherBackups(to, name)
	if err != nil {
		return fmt.Errorf("list old backups: %w", err)
	}

	for _, old := range others[min(max(keep-1, 0), len(others)):] {
		// Rename first, so that a partly removed directory is never mistaken for a backup.
		err = errors.Join(to.Rename(old, unfinished), to.RemoveAll(unfinished))
		if err != nil {
			return fmt.Errorf("remove old backup %s: %w", old, err)
		}
	}

	return nil
}

func exportFiles(from string, to *os.Root, dir string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}

	err = errors.Join(to.RemoveAll(dir), to.Mkdir(dir, 0o700))
	if err != nil {
		return err
	}

	for _, entry := range entries {
		err = exportFile(filepath.Join(from, entry.Name()), to, filepath.Join(dir, entry.Name()))
		if err != nil {
			return err
		}
	}

	return nil
}

// exportFile copies a file and preserves its modification time; see setModTimes.
func exportFile(from string, to *os.Root, name string) error {
	original, err := os.Open(from)
	if err != nil {
		return err
	}
	defer original.Close()

	info, err := original.Stat()
	if err != nil {
		return err
	}

	file, err := to.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	_, err = io.Copy(file, original)

	return errors.Join(err, file.Sync(), file.Close(), to.Chtimes(name, info.ModTime(), info.ModTime()))
}

// otherBackups returns the backups in dir other than newest, in the order of Backups.byAge.
func otherBackups(dir *os.Root, newest string) ([]string, error) {
	entries, err := fs.ReadDir(dir.FS(), ".")

	var before, ahead []string

	for _, entry := range slices.Backward(entries) {
		name := entry.Name()
		text, node, _ := strings.Cut(name, "-")
		_, parseErr := time.Parse(backupTime, text)

		switch {
		case parseErr != nil || node == "" || !entry.IsDir():
		case name < newest:
			before = append(before, name)
		case name > newest:
			ahead = append(ahead, name)
		}
	}

	return append(before, ahead...), err
}
