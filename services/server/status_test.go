package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health/healthtest"
)

func TestStatusComesFromNodeWithQuorum(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)
	c.node("n1").events.Emit("metadata.master-answering", 5, "")

	partitioned := healthtest.Authority("n3", "n2", 4)
	partitioned.HaveQuorum = false
	c.setAuthority("n3", partitioned)

	status, err := getStatus(t.Context(), c.dial("n3", c.files.Reader))
	require.NoError(t, err)
	require.Equal(t, "n1", status.AnsweredBy)
	require.Equal(t, uint64(5), status.Serving.Epoch)

	// Only the active node knows since when it has been active.
	status, err = getStatus(t.Context(), c.dial("n2", c.files.Reader))
	require.NoError(t, err)
	require.Equal(t, "n2", status.AnsweredBy)
	require.NotNil(t, status.Serving.Since)
}

func TestStatusIncludesLocalProblemsOfPeers(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)

	broken := resources.NewModuleStatus("fuse")
	broken.TypedSpec().Error = "not found"
	c.put(c.node("n3"), broken)

	status, err := getStatus(t.Context(), c.dial("n1", c.files.Reader))
	require.NoError(t, err)
	require.Equal(t, antlerv1.Health_HEALTH_DEGRADED, status.Health)
	require.Len(t, status.Problems, 1)
	require.Equal(t, "kernel module fuse is unavailable on n3: not found", status.Problems[0].Summary)
}
