package health_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/health/healthtest"
)

func TestStatusOfHealthyCluster(t *testing.T) {
	status := healthtest.View().Status()

	require.Equal(t, "n1", status.Serving.Node)
	require.Equal(t, healthtest.Now().Add(-time.Hour), status.Serving.Since.AsTime())
	require.Equal(t, []string{"10.5.0.250/24"}, status.Serving.Addresses)
	require.Equal(t, uint32(3), status.Authority.Voters)
	require.Equal(t, uint32(3), status.Authority.VotersAlive)
	require.Equal(t, uint32(3), status.Space.ChunkserversExpected)
	require.True(t, status.Nodes[0].Serving)
	require.True(t, status.Nodes[2].Leader)
	require.True(t, status.Nodes[1].Replica.UpToDate)
	require.Nil(t, status.Nodes[2].Replica)
}

// A node that cannot reach the active node knows only the report that the leader has passed on.
func TestStatusOnInactiveNode(t *testing.T) {
	status := viewWith(seenBy("n3")).Status()

	require.Equal(t, "n1", status.Serving.Node)
	require.Equal(t, "serving", status.Serving.Phase)
	require.Equal(t, []string{"10.5.0.250/24"}, status.Serving.Addresses)
	require.Nil(t, status.Serving.Since)
}
