package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/health/healthtest"
)

func raftStatus(nodes int, faults ...fault) *antlerv1.ClusterStatus {
	view := healthtest.RaftView(nodes)
	all(faults...)(&view)

	return view.Status()
}

func notVoting(node string) fault {
	return report(node, func(r *resources.Report) { r.NotVoting = "its store is empty" })
}

// replicas sets the nodes that Raft has as voters.
func replicas(nodes ...string) fault {
	return func(v *health.View) { v.Authority.Replicas, v.Authority.UpToDate = nodes, nodes }
}

func TestStatusOfRaftCluster(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		status := raftStatus(nodes, func(v *health.View) { v.Authority.TimingProfile, v.Authority.LeaseTTL = "fast", time.Second })
		require.Empty(t, identities(t, status))
		require.Equal(t, "raft", status.Replication)
		require.Equal(t, "fast", status.Timing.Profile)
		require.Equal(t, time.Second, status.Timing.Lease.AsDuration())
		require.EqualValues(t, nodes, status.Authority.VotersAlive)

		for _, node := range status.Nodes {
			require.EqualValues(t, 70, node.Replica.MetaVersion)
			require.Equal(t, node.Serving, node.Follower == nil)
			require.Empty(t, health.RestartBlocker(status, node.Name))
		}
	}
}

func TestProblemsOfRaftCluster(t *testing.T) {
	for _, tc := range []struct {
		nodes            int
		fault            fault
		identity, advice string
		blocksRestart    bool
	}{
		{1, all(), "ONE_REPLICA", "add two metadata nodes", false},
		{3, notVoting("n3"), "NOT_VOTING n3", "antlerctl status -n n3", true},
		{3, all(notVoting("n3"), replicaError("n3", "down", "damaged")), "REPLICA_FAILED n3", "", true},
		{3, func(v *health.View) { v.Authority.Voting, v.Authority.Error = false, "damaged" }, "AUTHORITY_FAILED n1", "", true},
		{3, all(replicaError("n1", "down", "damaged"), func(v *health.View) { v.Authority.Error = "damaged" }), "AUTHORITY_FAILED n1", "", true},
		{5, report("n4", func(r *resources.Report) { r.Replica.Disk = "Inconsistent" }), "REPLICA_SYNCING n4", "from the Raft leader", true},
		{3, report("n3", func(r *resources.Report) { r.Unstable = true }), "NODE_UNSTABLE n3", "cable", false},
		{3, all(replicas("n1"), notVoting("n2"), notVoting("n3")), "REPLICA_TO_MOVE", "antlerctl voters", false},
	} {
		status := raftStatus(tc.nodes, tc.fault)
		require.Equal(t, []string{tc.identity}, identities(t, status))
		require.Contains(t, status.Problems[0].Advice, tc.advice)
		require.NotRegexp(t, "drbd|witness|replication move", strings.ToLower(status.Problems[0].String()))
		require.Equal(t, tc.blocksRestart, health.RestartBlocker(status, "n1") != "", tc.identity)
	}
}

func TestWitnessThatDoesNotVoteIsNotCounted(t *testing.T) {
	status := viewWith(notVoting("n3")).Status()
	require.EqualValues(t, 2, status.Authority.VotersAlive)
	require.Equal(t, "n3 does not vote: its store is empty", health.RestartBlocker(status, "n2"))
}

// n2 has rebooted with the role metadata. n3 must be able to follow, although its configuration is still the old one.
func TestJoiningNodeBlocksNoRestart(t *testing.T) {
	joined := raftStatus(3, replicas("n1"), seenBy("n2"), func(v *health.View) {
		v.Authority.Voting, v.Authority.Error = false, "n2 is not a voter yet"
	})
	old := raftStatus(3, replicas("n1"), seenBy("n3"), func(v *health.View) {
		v.Cluster.Nodes[1].Roles, v.Cluster.Nodes[2].Roles = []config.Role{config.RoleChunkserver}, []config.Role{config.RoleChunkserver}
	})

	require.EqualValues(t, 1, joined.Authority.VotersAlive)
	require.Empty(t, health.RestartBlocker(health.Merge(old, []*antlerv1.ClusterStatus{joined}), "n3"))
}
