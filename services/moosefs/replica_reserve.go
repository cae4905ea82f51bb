package moosefs

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"antler/api/config"
)

// replicaReserve returns the bytes to keep free for a metadata replica on a file system of the given size: 2 %, within
// 1 GiB and 16 GiB. A small disk gives up a quarter instead, and at least the size of a chunk.
func replicaReserve(size uint64) uint64 {
	const mib, gib = 1 << 20, 1 << 30

	return max(min(max(size/50, gib), 16*gib, size/4), 64*mib) / mib * mib
}

// reserveFor returns the bytes that the store must leave to the replica, or 0 if they are on different file systems.
func reserveFor(store Store, replica config.ReplicaLocation) (uint64, error) {
	onDevice := replica.Device != "" && replica.Device == store.Device
	if !onDevice && (replica.Path == "" || fileSystemOf(replica.Path) != fileSystemOf(store.Path)) {
		return 0, nil
	}

	var stat unix.Statfs_t

	err := unix.Statfs(store.Path, &stat)
	if err != nil {
		return 0, fmt.Errorf("stat the file system of chunk store %s: %w", store.Path, err)
	}

	return replicaReserve(stat.Blocks * uint64(stat.Bsize)), nil
}

// fileSystemOf returns the device number of the file system that the absolute path is on, or would be created on.
func fileSystemOf(path string) uint64 {
	var stat unix.Stat_t

	for unix.Stat(path, &stat) != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}

	return stat.Dev
}
