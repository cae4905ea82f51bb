package server

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/health/healthtest"
)

// newClusterWithPendingMove starts a cluster whose replicas are on n1 and n3, but configured on n1 and n2. n2 has a blank disk.
func newClusterWithPendingMove(t *testing.T, holder string) *testCluster {
	t.Helper()

	c := newCluster(t)
	c.serve(holder, 5)

	for _, name := range []string{"n1", "n2", "n3"} {
		spec := healthtest.Authority(name, holder, 5)
		spec.Replicas, spec.UpToDate = []string{"n1", "n3"}, []string{"n1", "n3"}
		c.setAuthority(name, spec)
	}

	c.reportSameVersion(holder, "blank")

	return c
}

// reportSameVersion makes all nodes report this build's version, and n2 the given replica phase.
func (c *testCluster) reportSameVersion(holder, device string) {
	for _, n := range c.nodes {
		for _, other := range []string{"n1", "n2", "n3"} {
			report := resources.NewNodeReport(other)
			report.TypedSpec().Alive = true
			report.TypedSpec().Report = healthtest.Report(other, holder, 5)
			report.TypedSpec().Report.Version = constants.Version

			if other == "n2" {
				report.TypedSpec().Report.Replica = resources.ReplicaReport{Phase: device}
			}

			c.put(n, report)
		}
	}
}

func TestMoveReplicaFollowsConfiguration(t *testing.T) {
	c := newClusterWithPendingMove(t, "n1")

	// Any node accepts the call and forwards it to the active node.
	client := antlerv1.NewClusterServiceClient(c.dial("n3", c.files.Admin))

	plan, err := client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{})
	require.NoError(t, err)
	require.False(t, plan.Done)
	require.Empty(t, plan.Refused)
	require.Equal(t, []string{"n1", "n3"}, plan.Replicas)
	require.Equal(t, []string{"n3", "n2"}, []string{plan.From, plan.To})
	require.Empty(t, c.node("n1").authority.calls)

	_, err = client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{Apply: true})
	require.Equal(t, codes.InvalidArgument, status.Code(err), "the reason is missing")

	idle := newClusterWithPendingMove(t, "")
	_, err = antlerv1.NewClusterServiceClient(idle.dial("n1", idle.files.Admin)).MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{})
	require.ErrorContains(t, err, "no active master", "there is no resync source")

	done, err := client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{Apply: true, Reason: "n3 is slow"})
	require.NoError(t, err)
	require.True(t, done.Done)
	require.Equal(t, []string{"n1", "n2"}, done.Replicas)
	require.Equal(t, []string{"move the replica of n3 to n2 by admin because n3 is slow"}, c.node("n1").authority.calls)
}

func TestMoveReplicaErrors(t *testing.T) {
	for _, tc := range []struct {
		name    string
		holder  string
		prepare func(*testCluster)
		message string
	}{
		{"source is active", "n3", nil, "n3 is the active node: run `antlerctl switchover` first"},
		{"no blank disk", "n1", func(c *testCluster) { c.reportSameVersion("n1", "refused") }, "n2 has no blank replica device (refused)"},
		{"voter with another version", "n1", func(c *testCluster) {
			report := resources.NewNodeReport("n3")
			report.TypedSpec().Alive = true
			report.TypedSpec().Report = healthtest.Report("n3", "n1", 5)
			c.put(c.node("n1"), report)
		}, "n3, like every voter, must be reachable and run the same version as n1"},
		{"different number of replicas", "n1", func(c *testCluster) {
			spec := healthtest.Authority("n1", "n1", 5)
			spec.Replicas = []string{"n1"}
			c.setAuthority("n1", spec)
		}, "only one of the two replicas can move at a time"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newClusterWithPendingMove(t, tc.holder)
			if tc.prepare != nil {
				tc.prepare(c)
			}

			client := antlerv1.NewClusterServiceClient(c.dial("n1", c.files.Admin))

			plan, err := client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{})
			require.NoError(t, err, "a dry run reports the refusal in the plan")
			require.Contains(t, plan.Refused, tc.message)

			_, err = client.MoveReplica(t.Context(), &antlerv1.MoveReplicaRequest{Apply: true, Reason: "why"})
			require.Equal(t, "CANNOT_MOVE_REPLICA", reasonOf(t, err))

			for _, n := range c.nodes {
				require.Empty(t, n.authority.calls)
			}
		})
	}
}

func TestStatusReportsPendingReplicaMove(t *testing.T) {
	c := newClusterWithPendingMove(t, "n1")

	reply, err := antlerv1.NewClusterServiceClient(c.dial("n1", c.files.Admin)).GetStatus(t.Context(), &antlerv1.GetStatusRequest{})
	require.NoError(t, err)

	var reported []string
	for _, p := range reply.Cluster.Problems {
		reported = append(reported, p.Reason)
	}

	require.Contains(t, reported, "REPLICA_TO_MOVE")
	require.NotContains(t, reported, "REPLICA_OUTDATED", "the new node holds no replica yet")
}
