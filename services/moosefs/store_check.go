package moosefs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// errStoreLost means that a store cannot recover without being prepared again.
var errStoreLost = errors.New("the disk was disconnected, or its file system has failed")

// Usage is the space of a store's file system in bytes, as df shows it.
type Usage struct{ Size, Used, Available uint64 }

// Check implements Stores. It writes nothing.
func (HostStores) Check(store Store) (Usage, error) {
	var stat unix.Statfs_t

	err := checkWritable(store.Path)
	if err == nil {
		err = unix.Statfs(store.Path, &stat)
	}

	if err == nil && store.Device != "" {
		_, err = os.Stat(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(store.FileSystem), unix.Minor(store.FileSystem)))
	}

	if err != nil {
		return Usage{}, fmt.Errorf("%w (%w): reconnect the disk, and antlerd checks it and uses it again", errStoreLost, err)
	}

	block := uint64(stat.Bsize)
	usage := Usage{Size: stat.Blocks * block, Used: (stat.Blocks - stat.Bfree) * block, Available: stat.Bavail * block}

	if store.Device != "" {
		if err = readUncached(store.Device); err != nil {
			return usage, fmt.Errorf("the disk cannot be read (%w): check its cable and power supply, or replace it", err)
		}
	}

	return usage, nil
}

// checkWritable opens the chunkserver's lock file for writing. That fails once the kernel has shut the file system down
// or made it read-only, which statfs(2) does not show.
func checkWritable(dir string) error {
	file, err := os.OpenFile(filepath.Join(dir, ".lock"), os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // no chunkserver has used the store yet
	}

	if err != nil {
		return err
	}

	return file.Close()
}

// readUncached reads the first page from the device itself.
func readUncached(device string) error {
	file, err := os.OpenFile(device, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	// O_DIRECT needs an aligned buffer.
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}

	_, err = file.Read(page)

	return errors.Join(err, unix.Munmap(page))
}
