// Package ext4 reads and watches the error state of mounted ext4 file systems.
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

// Errors returns the number of errors that the kernel has found on the file system containing path since e2fsck last
// repaired it. It returns 0 if the file system is not ext4.
//
// With errors=remount-ro, the file system rejects writes after the first error. Since Linux 6.12, statfs(2) no longer
// shows this: the file system is shut down rather than remounted read-only.
func Errors(path string) (int, error) {
	var file unix.Stat_t

	err := unix.Stat(path, &file)
	if err != nil {
		return 0, fmt.Errorf("stat %s: %w", path, err)
	}

	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(file.Dev), unix.Minor(file.Dev)))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // not backed by a block device
	}

	if err != nil {
		return 0, fmt.Errorf("find the block device of %s: %w", path, err)
	}

	count, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "errors_count"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}

	if err != nil {
		return 0, fmt.Errorf("read the ext4 error count of %s: %w", path, err)
	}

	return strconv.Atoi(strings.TrimSpace(string(count)))
}
