package server

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/health/healthtest"
)

func TestSwitchoverCompletesWhenTargetIsActive(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)

	// The target defaults to the standby. Any node accepts the call.
	last, err := switchover(t.Context(), c.dial("n3", c.files.Admin), "")
	require.NoError(t, err)
	require.True(t, last.Done)
	require.Equal(t, "n2", last.Node)
	require.Equal(t, uint64(6), last.Epoch)
	require.Equal(t, []string{"switchover n2"}, c.node("n3").authority.calls)
}

func TestSwitchoverToActiveNodeIsNoop(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)

	last, err := switchover(t.Context(), c.dial("n2", c.files.Admin), "n1")
	require.NoError(t, err)
	require.True(t, last.Done)
	require.Empty(t, c.node("n2").authority.calls)
}

// setVerifyState records on every node the verify state that the active node n1 reports.
func (c *testCluster) setVerifyState(state resources.VerifyState) {
	for _, n := range c.nodes {
		reported := resources.NewNodeReport("n1")
		reported.TypedSpec().Alive = true
		reported.TypedSpec().Report = healthtest.Report("n1", "n1", 5)
		reported.TypedSpec().Report.Replica.Comparison = string(state)
		c.put(n, reported)
	}

	c.put(c.node("n1"), replicaOf(resources.ReplicaReport{
		Phase: "up", Role: "Primary", Disk: "UpToDate", Connection: "Connected", PeerDisk: "UpToDate", SyncPercent: 100, Comparison: string(state),
	}))
}

func TestSwitchoverWaitsForOnlineVerify(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)
	c.setVerifyState(resources.VerifyPending)

	stream, err := antlerv1.NewClusterServiceClient(c.dial("n3", c.files.Admin)).Switchover(t.Context(), &antlerv1.SwitchoverRequest{})
	require.NoError(t, err)

	reply, err := stream.Recv()
	require.NoError(t, err)
	require.Equal(t, "the online verify of the replicas on n1 and n2 has not completed since they connected", reply.GetProgress().GetWaiting())
	require.Empty(t, c.node("n3").authority.calls)

	cluster, err := getStatus(t.Context(), c.dial("n1", c.files.Reader))
	require.NoError(t, err)
	require.Equal(t, "outstanding", cluster.GetNodes()[0].GetReplica().GetComparison(), "upgrades depend on this field")

	c.setVerifyState("")

	last, err := lastProgress(stream, nil)
	require.NoError(t, err)
	require.True(t, last.GetDone())
	require.Equal(t, []string{"switchover n2"}, c.node("n3").authority.calls)
}

func TestSwitchoverTimesOutWaitingForVerify(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)
	c.setVerifyState(resources.VerifyPending)

	// The server reserves the last second of the deadline for its reply.
	ctx, cancel := context.WithTimeout(t.Context(), 1100*time.Millisecond)
	defer cancel()

	_, err := switchover(ctx, c.dial("n3", c.files.Admin), "n2")
	require.Equal(t, "NOT_COMPARED", reasonOf(t, err))
	require.Empty(t, c.node("n3").authority.calls)

	last, err := lastProgress(antlerv1.NewClusterServiceClient(c.dial("n3", c.files.Admin)).Switchover(t.Context(), &antlerv1.SwitchoverRequest{Now: true}))
	require.NoError(t, err)
	require.True(t, last.GetDone())
}

func TestSwitchoverErrors(t *testing.T) {
	for _, tc := range []struct {
		name, target string
		prepare      func(*testCluster)
		code         codes.Code
		reason       string
	}{
		{"outdated target", "n2", func(c *testCluster) {
			spec := healthtest.Authority("n1", "n1", 5)
			spec.UpToDate = []string{"n1"}
			c.setAuthority("n1", spec)
		}, codes.FailedPrecondition, "TARGET_NOT_UP_TO_DATE"},
		{"unreachable target", "n2", func(c *testCluster) {
			c.put(c.node("n1"), resources.NewNodeReport("n2"))
		}, codes.FailedPrecondition, "TARGET_DOWN"},
		{"verify mismatch", "n2", func(c *testCluster) { c.setVerifyState(resources.VerifyMismatch) }, codes.FailedPrecondition, "REPLICAS_DIFFER"},
		{"witness as target", "n3", func(*testCluster) {}, codes.InvalidArgument, ""},
		{"unknown target", "n9", func(*testCluster) {}, codes.InvalidArgument, ""},
		{"no active master", "n2", func(c *testCluster) { c.serve("", 5) }, codes.FailedPrecondition, "NOBODY_SERVES"},
		{"Raft rejection", "n2", func(c *testCluster) {
			c.node("n1").authority.err = &fsm.Rejection{Code: fsm.ErrNotUpToDate, Detail: "n2 lacks writes"}
		}, codes.FailedPrecondition, "NOT_UP_TO_DATE"},
		{"target fails", "n2", func(c *testCluster) {
			c.node("n1").authority.outcome = func() {
				failed := healthtest.Authority("n1", "", 6)
				failed.GiveUps = map[string]resources.GiveUp{"n2": {Epoch: 6, Failed: true, Reason: "file system is damaged"}}
				c.setAuthority("n1", failed)
			}
		}, codes.Aborted, "TARGET_FAILED"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.serve("n1", 5)
			tc.prepare(c)

			_, err := switchover(t.Context(), c.dial("n1", c.files.Admin), tc.target)
			require.Equal(t, tc.code, status.Code(err), err)

			if tc.reason != "" {
				require.Equal(t, tc.reason, reasonOf(t, err))
			}
		})
	}
}

func (c *testCluster) setAuthority(node string, spec resources.AuthorityStatusSpec) {
	status := resources.NewAuthorityStatus()
	*status.TypedSpec() = spec
	c.put(c.node(node), status)
}

func failover(ctx context.Context, conn grpc.ClientConnInterface, request *antlerv1.FailoverRequest) (*antlerv1.Progress, error) {
	stream, err := antlerv1.NewClusterServiceClient(conn).Failover(ctx, request)
	if err != nil {
		return nil, err
	}

	for {
		reply, err := stream.Recv()
		if err != nil {
			return nil, err
		}

		if reply.Progress.Done {
			return reply.Progress, nil
		}
	}
}

func TestFailoverRequiresForceAndReason(t *testing.T) {
	c := newCluster(t)
	c.serve("", 5)

	conn := c.dial("n2", c.files.Admin)

	for _, reason := range []string{"", "n1 burnt"} {
		_, err := failover(t.Context(), conn, &antlerv1.FailoverRequest{Target: "n2", Reason: reason})
		require.Equal(t, "FORCE_NEEDED", reasonOf(t, err))
		require.Contains(t, hintOf(t, err), `antlerctl failover n2 --force --reason "WHY"`, "the hint names all required flags")
	}

	_, err := failover(t.Context(), conn, &antlerv1.FailoverRequest{Target: "n2", Force: true, Reason: " "})
	require.Equal(t, codes.InvalidArgument, status.Code(err))

	_, err = failover(t.Context(), conn, &antlerv1.FailoverRequest{Force: true, Reason: "n1 burnt"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.Empty(t, c.node("n2").authority.calls)

	done, err := failover(t.Context(), conn, &antlerv1.FailoverRequest{Target: "n2", Force: true, Reason: "n1 burnt"})
	require.NoError(t, err)
	require.Equal(t, uint64(6), done.Epoch)
	require.Equal(t, []string{"force n2 by admin because n1 burnt"}, c.node("n2").authority.calls)
}

const tooOldReason = "the metadata here ends at version 80, the cluster has served version 100"

// failN2 records on every node that n2 was granted an epoch and failed to start the master.
func (c *testCluster) failN2() {
	for name := range c.nodes {
		spec := healthtest.Authority(name, "", 6)
		spec.MetaVersion, spec.MetadataID, spec.UpToDate = 100, 7, []string{"n2"}
		spec.GiveUps = map[string]resources.GiveUp{"n2": {Epoch: 6, Failed: true, Reason: tooOldReason, Streak: 1}}
		c.setAuthority(name, spec)
	}
}

func TestFailedFailoverSuggestsRestore(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*testCluster)
		want    string
	}{
		"newest source": {func(c *testCluster) {
			c.node("n2").metalogger(t, 80)
			c.node("n3").metalogger(t, 99)
		}, "antlerctl metadata restore n3/metalogger --target n2 "},
		"skips another file system": {func(c *testCluster) {
			c.node("n3").writeMetadataWithID(t, 8, c.node("n3").metadata.Metalogger, "metadata_ml.mfs.back", 200)
			c.node("n2").metalogger(t, 80)
		}, "antlerctl metadata restore n2/metalogger --target n2 "},
		"no source": {func(*testCluster) {}, "antlerctl metadata sources"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.serve("", 5)
			tc.prepare(c)
			c.node("n3").authority.outcome = c.failN2

			_, err := failover(t.Context(), c.dial("n3", c.files.Admin), &antlerv1.FailoverRequest{Target: "n2", Force: true, Reason: "n1 burnt"})
			require.Equal(t, "TARGET_FAILED", reasonOf(t, err))
			require.Equal(t, "fail over to n2: the target failed to become active: "+tooOldReason, status.Convert(err).Message())
			require.Contains(t, hintOf(t, err), tc.want)
		})
	}
}
