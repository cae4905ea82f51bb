package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
)

func TestMissing(t *testing.T) {
	require.Empty(t, NodeProblem(healthy(), "n2"))
	require.Empty(t, RestartBlocker(healthy(), "n2"))

	for _, tc := range []struct {
		edit          func(*antlerv1.ClusterStatus)
		want, restart string
	}{
		{func(s *antlerv1.ClusterStatus) { s.Authority.Quorum = false }, "no quorum", "no quorum"},
		{func(s *antlerv1.ClusterStatus) { s.Serving.Node = "" }, "no master", "no master"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes = s.Nodes[:1] }, "not in the cluster", "not in the cluster"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Alive = false }, "n2 is not heard of", "n2 is not heard of"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Error = "disk full" }, "n2: disk full", "disk full"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].ServicesDown = []string{"chunkserver"} }, "services of n2 are down: chunkserver", "services"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Replica.UpToDate = false }, `the replica of n2 is "UpToDate"`, "replica of n2"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Replica.Disk = "Inconsistent" }, `the replica of n2 is "Inconsistent"`, "replica of n2"},
		{func(s *antlerv1.ClusterStatus) { s.Space.Chunkservers = 2 }, "2 of 3 chunkservers", "2 of 3"},
		// What the others lack is no fault of the new system, but a reason not to restart.
		{func(s *antlerv1.ClusterStatus) { s.Nodes[0].Replica.Disk = "Inconsistent" }, "", "replica of n1"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Alive = false }, "", "n3 is not heard of"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Error = "it doesn't vote" }, "", "n3: it doesn't vote"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Alive, s.Space.Chunkservers = false, 2 }, "", "n3 is not heard of"},
		{func(s *antlerv1.ClusterStatus) {
			s.Nodes[2].ServicesDown, s.Space.Chunkservers = []string{"chunkserver"}, 2
		}, "", "2 of 3"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Alive, s.Space.Chunkservers = false, 1 }, "1 of 2 chunkservers", "1 of 2"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[0].Replica.Comparison = "different" }, "", "the replicas are not the same"},
	} {
		status := healthy()
		tc.edit(status)

		if tc.want == "" {
			require.Empty(t, NodeProblem(status, "n2"))
		} else {
			require.Contains(t, NodeProblem(status, "n2"), tc.want)
		}

		require.Contains(t, RestartBlocker(status, "n2"), tc.restart)
	}
}

// Only a restart of the one that serves lets the other one serve.
func TestWhoServesMayNotRestartBeforeTheReplicasAreCompared(t *testing.T) {
	status := healthy()
	status.Nodes[0].Replica.Comparison = string(resources.VerifyPending)

	require.Contains(t, RestartBlocker(status, "n1"), "have not been compared yet")
	require.Empty(t, RestartBlocker(status, "n2"))
	require.Empty(t, NodeProblem(status, "n1"), "what runs is not judged by it")
}

// healthy is a cluster of three in which n1 serves.
func healthy() *antlerv1.ClusterStatus {
	replica := func() *antlerv1.Replica { return &antlerv1.Replica{Disk: "UpToDate", UpToDate: true} }

	return &antlerv1.ClusterStatus{
		Authority: &antlerv1.Authority{Quorum: true},
		Serving:   &antlerv1.Serving{Node: "n1"},
		Space:     &antlerv1.Space{Chunkservers: 3, ChunkserversExpected: 3},
		Nodes: []*antlerv1.NodeStatus{
			{Name: "n1", Alive: true, Roles: []string{"metadata", "chunkserver"}, Replica: replica()},
			{Name: "n2", Alive: true, Roles: []string{"metadata", "chunkserver"}, Replica: replica()},
			{Name: "n3", Alive: true, Roles: []string{"witness", "chunkserver"}},
		},
	}
}
