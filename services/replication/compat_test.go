package replication

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/resources"
	"antler/services/replication/handler"
	"antler/services/timing"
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

// A restarted antlerd reads the peer and the endpoints from the file that its predecessor wrote.
func TestReleasedDRBDConfigurationParses(t *testing.T) {
	spec := resources.ReplicaSpecSpec{Device: "/dev/vdb", Peer: "n2", SelfAddress: "10.5.0.1", PeerAddress: "10.5.0.2", Moves: 1}

	for name, render := range map[string]func(string, resources.ReplicaSpecSpec, timing.Timing) (string, error){
		"drbd8/meta.res": renderConfig, "drbd9/meta.res": renderConfigNine,
	} {
		current, err := render("n1", spec, timing.Default())
		require.NoError(t, err)
		compat.Equal(t, name, []byte(current))

		released := string(compat.Read(t, name))
		require.Equal(t, "n2", peerIn(released, "n1"))
		require.Equal(t, []string{"ipv4:10.5.0.1:7790", "ipv4:10.5.0.2:7790"}, endpointsIn(released))
	}
}

// The three flag files are empty, so their paths are their whole format.
func TestReleasedReplicaPathsAreUnchanged(t *testing.T) {
	require.Equal(t, "/run/antler/broken-off", BreakMarkPath)
	require.Equal(t, "/run/antler/disk-lost", LossMarkPath)
	require.Equal(t, "/run/antler/replica-sound", SoundMarkPath)
	require.Equal(t, "/run/antler/drbd/meta.res", ConfigPath)
	require.Equal(t, "/run/antler/drbd.sock", handler.Socket)
	require.Equal(t, "/var/lib/antler/replica.json", MarkerPath)
}
