package server

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/api/resources"
)

// toMove has n1 serve, and the quorum count on replicas of n1 and n3, while n1 and n2 are
// configured to have them. n2 waits with a blank disk.
func toMove(t *testing.T, holder string) *testCluster {
	t.Helper()

	c := newCluster(t)
	c.serve(holder, 5)

	for _, name := range []string{"n1", "n2", "n3"} {
		spec := healthyAuthority(name, holder, 5)
		spec.Replicas, spec.UpToDate = []string{"n1", "n3"}, []string{"n1", "n3"}
		c.authorityIs(name, spec)
	}

	c.sameVersion(holder, "blank")

	return c
}

// sameVersion has all nodes run that of this one, and n2 say what its device is.
func (c *testCluster) sameVersion(holder, device string) {
	for _, n := range c.nodes {
		for _, other := range []string{"n1", "n2", "n3"} {
			report := resources.NewNodeReport(other)
			report.TypedSpec().Alive = true
			report.TypedSpec().Report = healthyReport(other, holder, 5)
			report.TypedSpec().Report.Version = constants.Version

			if other == "n2" {
				report.TypedSpec().Report.Replica = resources.ReplicaReport{Phase: device}
			}

			c.put(n, report)
		}
	}
}

func TestMoveReplicaFollowsTheConfiguration(t *testing.T) {
	c := toMove(t, "n1")

	// Any node takes the call; the one that serves carries it out.
	client := antlerv1.NewClusterServiceClient(c.dial("n3", c.files.Admin))

	plan, err := client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{})
	require.NoError(t, err)
	require.False(t, plan.Done)
	require.Empty(t, plan.Refused)
	require.Equal(t, []string{"n1", "n3"}, plan.Replicas)
	require.Equal(t, []string{"n3", "n2"}, []string{plan.From, plan.To})
	require.Empty(t, c.node("n1").authority.asked)

	_, err = client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{Apply: true})
	require.Equal(t, codes.InvalidArgument, status.Code(err), "nobody said why")

	idle := toMove(t, "")
	_, err = antlerv1.NewClusterServiceClient(idle.dial("n1", idle.files.Admin)).MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{})
	require.ErrorContains(t, err, "nobody serves", "there is nothing to fill it from")

	done, err := client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{Apply: true, Reason: "n3 is slow"})
	require.NoError(t, err)
	require.True(t, done.Done)
	require.Equal(t, []string{"n1", "n2"}, done.Replicas)
	require.Equal(t, []string{"move the replica of n3 to n2 by admin because n3 is slow"}, c.node("n1").authority.asked)
}

func TestMoveReplicaIsRefused(t *testing.T) {
	for _, tc := range []struct {
		name    string
		holder  string
		prepare func(*testCluster)
		says    string
	}{
		{"while it serves", "n3", nil, "n3 serves from its replica: have the other one serve first"},
		{"to a node without a blank disk", "n1", func(c *testCluster) { c.sameVersion("n1", "refused") }, "n2 has no blank device for it (refused)"},
		{"while a voter may not know of it", "n1", func(c *testCluster) {
			report := resources.NewNodeReport("n3")
			report.TypedSpec().Alive = true
			report.TypedSpec().Report = healthyReport("n3", "n1", 5)
			c.put(c.node("n1"), report)
		}, "n3 must be there and run the same version as n1"},
		{"to another number of nodes", "n1", func(c *testCluster) {
			spec := healthyAuthority("n1", "n1", 5)
			spec.Replicas = []string{"n1"}
			c.authorityIs("n1", spec)
		}, "one can move at a time"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := toMove(t, tc.holder)
			if tc.prepare != nil {
				tc.prepare(c)
			}

			client := antlerv1.NewClusterServiceClient(c.dial("n1", c.files.Admin))

			plan, err := client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{})
			require.NoError(t, err, "who looks is told all the same")
			require.Contains(t, plan.Refused, tc.says)

			_, err = client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{Apply: true, Reason: "why"})
			require.Equal(t, "CANNOT_MOVE_REPLICA", reasonOf(t, err))

			for _, n := range c.nodes {
				require.Empty(t, n.authority.asked)
			}
		})
	}
}

func TestStatusTellsOfAReplicaThatIsToMove(t *testing.T) {
	c := toMove(t, "n1")

	reply, err := antlerv1.NewClusterServiceClient(c.dial("n1", c.files.Admin)).GetStatus(t.Context(), &antlerv1.GetStatusRequest{})
	require.NoError(t, err)

	var told []string
	for _, p := range reply.Cluster.Problems {
		told = append(told, p.Reason)
	}

	require.Contains(t, told, "REPLICA_TO_MOVE")
	require.NotContains(t, told, "REPLICA_OUTDATED", "nobody counts on the new one yet")
}
