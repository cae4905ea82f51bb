package daemon

import (
	"testing"

	"antler/api/compat"
	"antler/api/config"
	"antler/services/moosefs"
)

// These paths are part of the container specs, and so of their digests: a changed one restarts a MooseFS process.
func TestReleasedStoragePathsAreWired(t *testing.T) {
	var paths []string

	for _, c := range (&antlerd{config: &config.Config{}}).storageControllers() {
		switch c := c.(type) {
		case *moosefs.ChunkserverController:
			paths = append(paths, "chunkserver "+c.DataPath, "chunks "+c.Stores.(moosefs.HostStores).Root)
		case *moosefs.MetaloggerController:
			paths = append(paths, "metalogger "+c.DataPath)
		case *moosefs.MountController:
			paths = append(paths, "client-mount "+c.ClientPath, "admin-mount "+c.AdminPath)
		case *moosefs.VolumeMountController:
			paths = append(paths, "volume-mounts "+c.Dir)
		}
	}

	compat.Superset(t, "storage-paths.txt", paths)
}
