package talos

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

func TestReleasedDeviceListLoads(t *testing.T) {
	want := ReservedDevices{"/dev/vda": "holds STATE (/dev/vda3)", "/dev/vda3": "is STATE"}

	path := filepath.Join(t.TempDir(), "talos-devices.yaml")
	require.NoError(t, want.write(path))
	compat.EqualFile(t, "talos-devices.yaml", path)

	got, err := ReadReservedDevices(compat.Path("talos-devices.yaml"))
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestReleasedTalosPathsAreUnchanged(t *testing.T) {
	require.Equal(t, "/run/antler/talos-devices.yaml", ReservedDevicesPath)
	require.Equal(t, "/run/antler/etc/config.yaml", ConfigPath)
}
