package replication

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"antler/api/constants"
)

// Paths of the flag files. They are below /run, so they last until the next boot.
const (
	// AbortFlagPath exists from the start of an I/O abort until the disk is reattached.
	AbortFlagPath = constants.RunDir + "/broken-off"
	// DiskLostFlagPath exists after an I/O error has detached the replica's disk.
	DiskLostFlagPath = constants.RunDir + "/disk-lost"
)

// flagFile is an empty file that records a fact about the running kernel. It survives a restart of antlerd, but not
// a reboot.
type flagFile struct{ path string }

// mayBeSet reports whether the flag is set or cannot be read. Use it where a set flag is the safe assumption.
func (f flagFile) mayBeSet() bool {
	_, err := os.Lstat(f.path)

	// Wrongly assuming that the flag is set costs time, but no data.
	return !errors.Is(err, fs.ErrNotExist)
}

// isSet reports whether the flag is known to be set. Use it where an unset flag is the safe assumption.
func (f flagFile) isSet() bool {
	_, err := os.Lstat(f.path)

	return err == nil
}

func (f flagFile) set() error {
	err := os.MkdirAll(filepath.Dir(f.path), 0o755)
	if err == nil {
		err = os.WriteFile(f.path, nil, 0o600)
	}

	if err != nil {
		return fmt.Errorf("create flag file: %w", err)
	}

	return nil
}

func (f flagFile) clear() error {
	err := os.Remove(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove flag file: %w", err)
	}

	return nil
}
