package follower

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// mfsmaster records the ID of its run in its lock file, and reports it as a setting: see
// image/moosefs/src/master/antler_run.h.
const (
	masterLock = ".mfsmaster.lock"
	writerLock = ".bgwriter.lock"
	runSetting = "ANTLER_RUN"
)

// LastRun returns the ID of the last run of mfsmaster in a data directory, or "" if that run had none.
func LastRun(dir string) (string, error) {
	content, err := os.ReadFile(filepath.Join(dir, masterLock))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the run ID: %w", err)
	}

	_, id, _ := strings.Cut(string(content), "\nrun ")

	return strings.TrimSuffix(id, "\n"), nil
}

// CheckUnlocked returns an error if an mfsmaster or its background writer still uses the data directory.
func CheckUnlocked(dir string) error {
	for _, name := range []string{masterLock, writerLock} {
		locked, err := isLocked(filepath.Join(dir, name))
		if err != nil {
			return fmt.Errorf("test the lock on %s: %w", name, err)
		}

		if locked {
			return fmt.Errorf("another mfsmaster still holds %s", name)
		}
	}

	return nil
}

func isLocked(path string) (bool, error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}

	if err != nil {
		return false, err
	}
	defer file.Close()

	lock := unix.Flock_t{Type: unix.F_WRLCK}
	err = unix.FcntlFlock(file.Fd(), unix.F_GETLK, &lock)

	return lock.Type != unix.F_UNLCK, err
}
