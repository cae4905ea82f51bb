package files

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// FreeSpace returns the available bytes on the file system that contains path.
func FreeSpace(path string) (int64, error) {
	var stat unix.Statfs_t

	err := unix.Statfs(path, &stat)
	if err != nil {
		return 0, fmt.Errorf("get free space of %s: %w", path, err)
	}

	return int64(stat.Bavail) * stat.Bsize, nil
}

// dropCache evicts a file's clean pages from the page cache.
func dropCache(file *os.File) error { return unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) }

// renameNoReplace renames from, and fails with fs.ErrExist if to exists.
func renameNoReplace(from, to string) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
}

func accessOf(path string) (fileAccess, error) {
	var stat unix.Stat_t

	err := unix.Stat(path, &stat)

	return fileAccess{uid: int(stat.Uid), gid: int(stat.Gid)}, err
}
