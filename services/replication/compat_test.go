package replication

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/services/replication/drbd"
	"antler/services/replication/handler"
)

func TestReleasedReplicaMarkerLoads(t *testing.T) {
	want := marker{ConsentID: "consent-1", Device: "/dev/vdb", Created: true}

	path := filepath.Join(t.TempDir(), "replica.json")
	require.NoError(t, markerFile{path}.write(want))
	compat.EqualFile(t, "replica.json", path)

	got, err := markerFile{compat.Path("replica.json")}.read()
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// The three flag files are empty, so their paths are their whole format.
func TestReleasedReplicaPathsAreUnchanged(t *testing.T) {
	require.Equal(t, "/run/antler/broken-off", AbortFlagPath)
	require.Equal(t, "/run/antler/disk-lost", DiskLostFlagPath)
	require.Equal(t, "/run/antler/replica-sound", VerifiedFlagPath)
	require.Equal(t, "/run/antler/drbd/meta.res", drbd.ConfigPath)
	require.Equal(t, "/run/antler/drbd.sock", handler.Socket)
	require.Equal(t, "/var/lib/antler/replica.json", MarkerPath)
}
