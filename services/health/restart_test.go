package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
)

func TestNodeProblemAndRestartBlocker(t *testing.T) {
	require.Empty(t, NodeProblem(healthy(), "n2"))
	require.Empty(t, RestartBlocker(healthy(), "n2"))

	for _, tc := range []struct {
		edit          func(*antlerv1.ClusterStatus)
		want, restart string
	}{
		{func(s *antlerv1.ClusterStatus) { s.Authority.Quorum = false }, "no quorum", "no quorum"},
		{func(s *antlerv1.ClusterStatus) { s.Serving.Node = "" }, "no active master", "no active master"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes = s.Nodes[:1] }, "not in the cluster", "not in the cluster"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Alive = false }, "n2 is unreachable", "n2 is unreachable"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Error = "disk full" }, "n2: disk full", "disk full"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].ServicesDown = []string{"chunkserver"} }, "services are not running on n2: chunkserver", "services"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Replica.UpToDate = false }, "the replica on n2 lacks acknowledged writes", "replica on n2"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Replica.Disk = "Inconsistent" }, `the replica on n2 has disk state "Inconsistent"`, "replica on n2"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[1].Replica.Suspended = "fencing" }, "the replica on n2 has suspended I/O", "replica on n2"},
		{func(s *antlerv1.ClusterStatus) { s.Space.Chunkservers = 2 }, "2 of 3 chunkservers", "2 of 3"},
		// Problems of other nodes do not fail a trial boot, but they block a restart.
		{func(s *antlerv1.ClusterStatus) { s.Nodes[0].Replica.Disk = "Inconsistent" }, "", "replica on n1"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Alive = false }, "", "n3 is unreachable"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Error = "cannot vote" }, "", "n3: cannot vote"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Alive, s.Space.Chunkservers = false, 2 }, "", "n3 is unreachable"},
		{func(s *antlerv1.ClusterStatus) {
			s.Nodes[2].ServicesDown, s.Space.Chunkservers = []string{"chunkserver"}, 2
		}, "", "2 of 3"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[2].Alive, s.Space.Chunkservers = false, 1 }, "1 of 2 chunkservers", "1 of 2"},
		{func(s *antlerv1.ClusterStatus) { s.Nodes[0].Replica.Comparison = "different" }, "", ReplicasDiffer},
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

// Only a restart of the active node makes the standby active.
func TestActiveNodeCannotRestartBeforeVerify(t *testing.T) {
	status := healthy()
	status.Nodes[0].Replica.Comparison = string(resources.VerifyPending)

	require.Contains(t, RestartBlocker(status, "n1"), "online verify has not completed")
	require.Empty(t, RestartBlocker(status, "n2"))
	require.Empty(t, NodeProblem(status, "n1"), "a pending verify does not make the node unhealthy")
}

// healthy returns the status of three nodes with n1 active.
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
