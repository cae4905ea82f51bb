package moosefs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// fsSyncFlag is FS_SYNC_FL of linux/fs.h.
const fsSyncFlag = 0x00000008

// setSync recursively sets the S attribute (FS_SYNC_FL, ioctl_iflags(2)) on a directory, which makes all writes and
// directory changes synchronous. New files and directories inherit the attribute, so a store whose root has it is not
// walked again.
func setSync(root string) error {
	done, err := hasSync(root)
	if err != nil || done {
		return err
	}

	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == root || !entry.IsDir() && !entry.Type().IsRegular() {
			return err
		}

		return addSync(path)
	})
	if err != nil {
		return err
	}

	// The root comes last, because its attribute implies that everything below it has one.
	return addSync(root)
}

func hasSync(path string) (bool, error) {
	file, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer file.Close()

	flags, err := unix.IoctlGetInt(int(file.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil {
		return false, fmt.Errorf("the file system at %s does not support file attributes: %w", path, err)
	}

	return flags&fsSyncFlag != 0, nil
}

func addSync(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	flags, err := unix.IoctlGetInt(int(file.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil {
		return fmt.Errorf("read the attributes of %s: %w", path, err)
	}

	err = unix.IoctlSetPointerInt(int(file.Fd()), unix.FS_IOC_SETFLAGS, flags|fsSyncFlag)
	if err != nil {
		return fmt.Errorf("set the S attribute of %s: %w", path, err)
	}

	return nil
}
