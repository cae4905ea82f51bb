package moosefs

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"antler/api/config"
)

// pointName matches the names that mountPoint gives.
var pointName = regexp.MustCompile(`^\d+(\.\d+)?$`)

// mounts returns the device number of each mounted store, by mount point.
func (h HostStores) mounts() (map[string]uint64, error) {
	found, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return filepath.Dir(m.Mountpoint) != h.Root || !pointName.MatchString(filepath.Base(m.Mountpoint)), false
	})
	if err != nil {
		return nil, fmt.Errorf("list the mounted chunk stores: %w", err)
	}

	mounts := map[string]uint64{}
	for _, m := range found {
		mounts[m.Mountpoint] = unix.Mkdev(uint32(m.Major), uint32(m.Minor))
	}

	return mounts, nil
}

// isDevice reports whether path names the block device with the number.
func isDevice(path string, number uint64) bool {
	var stat unix.Stat_t

	return unix.Stat(path, &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFBLK && stat.Rdev == number
}

// mountPoint returns where the device is mounted, or else a free place for it. Mounts outlive a change of node.chunks,
// so the index does not identify them.
func (h HostStores) mountPoint(index int, device string) (point string, mounted bool, err error) {
	mounts, err := h.mounts()

	for point, number := range mounts {
		if isDevice(device, number) {
			return point, true, nil
		}
	}

	point = filepath.Join(h.Root, strconv.Itoa(index))
	for n := 1; mounts[point] != 0; n++ {
		point = filepath.Join(h.Root, fmt.Sprintf("%d.%d", index, n))
	}

	return point, false, err
}

// Retain implements Stores.
func (h HostStores) Retain(configured []config.ChunkStore) error {
	mounts, err := h.mounts()

	for point, number := range mounts {
		wanted := slices.ContainsFunc(configured, func(store config.ChunkStore) bool {
			return isDevice(store.Device, number) && checkWritable(filepath.Join(point, "chunks")) == nil || strings.HasPrefix(store.Path+"/", point+"/")
		})
		if !wanted {
			err = errors.Join(err, detach(point))
		}
	}

	return err
}

// Release implements Stores.
func (HostStores) Release(store Store) error {
	if store.Point == "" {
		return nil
	}

	return detach(store.Point)
}

// detach unmounts a store. Its device stays busy, and so cannot be checked or mounted again, until the chunkserver and
// the replica have closed it.
func detach(point string) error {
	err := unix.Unmount(point, unix.MNT_DETACH)
	if err != nil {
		return fmt.Errorf("unmount the chunk store at %s: %w", point, err)
	}

	return nil
}
