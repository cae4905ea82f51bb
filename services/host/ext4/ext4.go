// Package ext4 asks the kernel about mounted ext4 file systems.
package ext4

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Errors is how many errors the kernel has found on the file system that path is on, since
// e2fsck last repaired it; 0 where it is no ext4. Where there is one it takes no more writes
// if it is mounted with errors=remount-ro. Since Linux 6.12 statfs(2) doesn't tell that any
// more: the file system is shut down, and not read-only.
func Errors(path string) (int, error) {
	var file unix.Stat_t

	err := unix.Stat(path, &file)
	if err != nil {
		return 0, fmt.Errorf("look at the file system of %s: %w", path, err)
	}

	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(file.Dev), unix.Minor(file.Dev)))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // it is on no disk
	}

	if err != nil {
		return 0, fmt.Errorf("look for the device of %s: %w", path, err)
	}

	count, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "errors_count"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}

	if err != nil {
		return 0, fmt.Errorf("ask for the errors of the file system of %s: %w", path, err)
	}

	return strconv.Atoi(strings.TrimSpace(string(count)))
}
