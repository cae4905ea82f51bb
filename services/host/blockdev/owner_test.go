package blockdev

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/require"
)

// namedPartition returns a Disks whose sysfs has the disk test with the partition test1 of the given name.
func namedPartition(t *testing.T, name string) Disks {
	t.Helper()

	class := t.TempDir()
	dir := filepath.Join(class, "test", "test1")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.Symlink(dir, filepath.Join(class, "test1")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "partition"), []byte("1\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "uevent"), []byte("PARTN=1\nPARTNAME="+name+"\nPARTUUID=1\n"), 0o600))

	return Disks{Class: class}
}

func TestTalosPartitionsAreProtectedByName(t *testing.T) {
	partition, disk := []string{"/dev/test1"}, []string{"/dev/test", "/dev/test1"}

	for _, name := range []string{
		constants.EFIPartitionLabel, constants.BIOSGrubPartitionLabel, constants.BootPartitionLabel, constants.MetaPartitionLabel,
		constants.StatePartitionLabel, constants.EphemeralPartitionLabel, constants.ImageCachePartitionLabel,
		constants.UserVolumePrefix + "data", constants.SwapVolumePrefix + "swap",
		constants.EtcdDataVolumeID, "CRI", "KUBELET", "LOG",
	} {
		disks := namedPartition(t, name)
		require.Empty(t, disks.owner("test", disk, nil), "%s on another platform", name)

		disks.Talos = true
		want := fmt.Sprintf("is reserved for Talos (/dev/test1 is named %q)", name)
		require.Equal(t, want, disks.owner("test1", partition, nil))
		require.Equal(t, want, disks.owner("test", disk, nil))
	}

	for _, name := range []string{constants.RawVolumePrefix + "antler-replica", "METADATA", "EFI system partition", ""} {
		disks := namedPartition(t, name)
		disks.Talos = true
		require.Empty(t, disks.owner("test1", partition, nil), name)
		require.Empty(t, disks.owner("test", disk, nil), name)
	}
}

func TestPartitionIsInUseThroughItsDisk(t *testing.T) {
	disks, partition := namedPartition(t, "data"), []string{"/dev/test1"}

	require.Equal(t, "is in use (loop3 has /dev/test open)", disks.owner("test1", partition, map[string]string{"/dev/test": "loop3"}))
	require.Empty(t, disks.owner("test1", partition, map[string]string{"/dev/test2": "loop3"}))
}
