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

	// DRBD 9's current file has one more option, which antlerd applies by adjusting the resource: see TestRenderConfigDRBD9.
	current, err := renderConfig84("n1", spec, timing.Default())
	require.NoError(t, err)
	compat.Equal(t, "drbd8/meta.res", []byte(current))

	for _, name := range []string{"drbd8/meta.res", "drbd9/meta.res"} {
		released := string(compat.Read(t, name))
		require.Equal(t, "n2", ConfiguredPeer(released, "n1"))
		require.Equal(t, []string{"ipv4:10.5.0.1:7790", "ipv4:10.5.0.2:7790"}, parseEndpoints(released))
	}
}
