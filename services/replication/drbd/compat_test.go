package drbd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/resources"
	"antler/services/timing"
)

// A restarted antlerd reads the peer and the endpoints from the file that its predecessor wrote.
func TestReleasedDRBDConfigurationParses(t *testing.T) {
	spec := resources.ReplicaSpecSpec{Device: "/dev/vdb", Peer: "n2", SelfAddress: "10.5.0.1", PeerAddress: "10.5.0.2", Moves: 1}

	for name, render := range map[string]func(string, resources.ReplicaSpecSpec, timing.Timing) (string, error){
		"drbd8/meta.res": renderConfig84, "drbd9/meta.res": renderConfig9,
	} {
		current, err := render("n1", spec, timing.Default())
		require.NoError(t, err)
		compat.Equal(t, name, []byte(current))

		released := string(compat.Read(t, name))
		require.Equal(t, "n2", ConfiguredPeer(released, "n1"))
		require.Equal(t, []string{"ipv4:10.5.0.1:7790", "ipv4:10.5.0.2:7790"}, parseEndpoints(released))
	}
}
