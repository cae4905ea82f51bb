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

// Export copies the backup in the directory from, called TIME-NODE, to one of that name below to, which is there when it is
// whole and on disks. Then it removes the oldest backups there, of whichever node, so that keep are left. Others write
// there too: no link leads out of it, and what isn't called like a backup stays.
func Export(from string, to *os.Root, keep int) error {
	name := filepath.Base(from)

	_, node, _ := strings.Cut(name, "-")
	unfinished := unfinishedPrefix + node

	err := exportFiles(from, to, unfinished)
	if err == nil {
		err = to.Rename(unfinished, name)
	}

	if err != nil {
		// What stays is removed by the next attempt.
		_ = to.RemoveAll(unfinished)

		return fmt.Errorf("copy %s: %w", name, err)
	}

	others, err := exportedBeside(to, name)
	if err != nil {
		return fmt.Errorf("look for old backups: %w", err)
	}

	for _, old := range others[min(max(keep-1, 0), len(others)):] {
		// What is half removed must not pass for a backup.
		err = errors.Join(to.Rename(old, unfinished), to.RemoveAll(unfinished))
		if err != nil {
			return fmt.Errorf("remove the old backup %s: %w", old, err)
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

// exportFile leaves the copy as old as the original: see date.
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

// exportedBeside returns the backups beside the one that was just made, in the order of Backups.byAge.
func exportedBeside(dir *os.Root, newest string) ([]string, error) {
	entries, err := fs.ReadDir(dir.FS(), ".")

	var before, ahead []string

	for _, entry := range slices.Backward(entries) {
		name := entry.Name()
		text, node, _ := strings.Cut(name, "-")
		_, notTime := time.Parse(backupTime, text)

		switch {
		case notTime != nil || node == "" || !entry.IsDir():
		case name < newest:
			before = append(before, name)
		case name > newest:
			ahead = append(ahead, name)
		}
	}

	return append(before, ahead...), err
}
