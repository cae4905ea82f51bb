package moosefs

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
)

func TestReplicaReserveScalesWithTheDisk(t *testing.T) {
	for sizeMiB, wantMiB := range map[uint64]uint64{128: 64, 256: 64, 1 << 10: 256, 32 << 10: 1 << 10, 500 << 10: 10 << 10, 8 << 20: 16 << 10} {
		require.Equal(t, wantMiB<<20, replicaReserve(sizeMiB<<20), "%d MiB", sizeMiB)
	}
}

func TestOnlyStoresBesideTheReplicaReserveSpace(t *testing.T) {
	dir := t.TempDir()

	for _, tc := range []struct {
		device  string
		replica config.ReplicaLocation
		shared  bool
	}{
		{"/dev/vdb", config.ReplicaLocation{Device: "/dev/vdb"}, true},
		{"/dev/vdc", config.ReplicaLocation{Device: "/dev/vdb"}, false},
		{"", config.ReplicaLocation{Device: "/dev/vdb"}, false},
		{"", config.ReplicaLocation{Path: filepath.Join(dir, "not/created/yet")}, true},
		{"", config.ReplicaLocation{Path: "/proc/metadata"}, false},
		{"", config.ReplicaLocation{}, false},
	} {
		reserve, err := reserveFor(Store{Device: tc.device, Path: dir}, tc.replica)
		require.NoError(t, err)
		require.Equal(t, tc.shared, reserve > 0, "%+v", tc)
	}
}

func TestReserveCountsWhatTheReplicaHasTaken(t *testing.T) {
	spec, err := chunkserverSpec(testConfig(), []Store{{Device: "/dev/vdb", ReplicaReserve: 1 << 30}, {Index: 1, Device: "/dev/vdc"}})
	require.NoError(t, err)
	require.Equal(t, "/var/lib/antler/chunks/0 =-1024MiB\n/var/lib/antler/chunks/1 =-64MiB\n", spec.Files["mfs/mfshdd.cfg"].Content)
}
