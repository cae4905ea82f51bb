package health_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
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

func TestStatusShowsFollowerOfLiveNode(t *testing.T) {
	view := healthtest.View()
	report := view.Reports["n2"]
	report.Report.Follower = resources.FollowerStatusSpec{Phase: resources.FollowerPhaseReady, MetaVersion: 70, Lag: 3}
	view.Reports["n2"] = report

	nodes := view.Status().GetNodes()
	require.Nil(t, nodes[0].GetFollower())
	require.Equal(t, "ready", nodes[1].GetFollower().GetPhase())
	require.Equal(t, uint64(70), nodes[1].GetFollower().GetMetaVersion())
	require.Equal(t, uint64(3), nodes[1].GetFollower().GetLag())

	report.Alive = false
	view.Reports["n2"] = report
	require.Nil(t, view.Status().GetNodes()[1].GetFollower(), "the last report of an unreachable node is stale")
}
