package server

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health/healthtest"
	"antler/services/mfs/files"
)

// splitBrain starts a cluster in which n1 is active after a forced failover, and n2 has returned with diverged
// changes.
func splitBrain(t *testing.T) *testCluster {
	t.Helper()

	c := newCluster(t)
	c.serve("n1", 5)

	for _, name := range []string{"n1", "n2", "n3"} {
		spec := healthtest.Authority(name, "n1", 5)
		spec.UpToDate = []string{"n1"}
		spec.Audit = []resources.Audit{{Kind: resources.CommandForceGrant, Node: "n1", Epoch: 5, Who: "ann", Why: "n2 burnt", At: healthtest.Now().Unix()}}
		spec.GiveUps = map[string]resources.GiveUp{"n2": {Epoch: 3, Reason: "its lease ended"}}
		c.setAuthority(name, spec)
	}

	c.setSplitBrain("n1", true)

	c.node("n2").metadata.aside = files.Source{Name: "n2/backup-replica-7-95", Version: 95, ID: 7, Time: healthtest.Now().Add(-time.Hour)}

	return c
}

// setSplitBrain records on every node whether the replicas are in a split brain.
func (c *testCluster) setSplitBrain(holder string, split bool) {
	for name, n := range c.nodes {
		for _, other := range []string{"n1", "n2"} {
			report := resources.NewNodeReport(other)
			report.TypedSpec().Alive = true
			report.TypedSpec().Report = healthtest.Report(other, holder, 5)
			report.TypedSpec().Report.Replica.SplitBrain = split
			c.put(n, report)
		}

		if name == "n3" {
			continue
		}

		replica := resources.NewReplicaStatus()
		replica.TypedSpec().SplitBrain = split
		c.put(n, replica)
	}
}

func TestResolveReturnsPlanThenDiscards(t *testing.T) {
	c := splitBrain(t)

	// Any node accepts the call and forwards it to the node whose changes would be discarded.
	client := antlerv1.NewClusterServiceClient(c.dial("n3", c.files.Admin))

	plan, err := client.ResolveSplitBrain(t.Context(), &antlerv1.ResolveSplitBrainRequest{Keep: "n1"})
	require.NoError(t, err)
	require.False(t, plan.Recorded)
	require.Equal(t, "n2/backup-replica-7-95", plan.Saved)
	require.Equal(t, "n2", plan.Discard.Node)
	require.EqualValues(t, 95, plan.Discard.Version)
	require.Equal(t, []string{
		"metadata version 95, last changed at 2026-03-01 11:00:00 UTC",
		"stepped down in epoch 3: its lease ended",
		"recorded as outdated: writes were acknowledged without it, or an operator overrode it",
	}, plan.Discard.Story)
	require.Contains(t, plan.Keep.Story[0], "active in epoch 5")
	require.Equal(t, "epoch 5 was forced by ann at 2026-03-01T12:00:00Z: n2 burnt", plan.Keep.Story[1])
	require.Empty(t, c.node("n2").authority.calls)

	done, err := client.ResolveSplitBrain(t.Context(), &antlerv1.ResolveSplitBrainRequest{Keep: "n1", Discard: "n2", Reason: "n1 was served"})
	require.NoError(t, err)
	require.True(t, done.Recorded)
	require.Equal(t, []string{"discard n2 by admin because n1 was served"}, c.node("n2").authority.calls)
}

func TestResolveErrors(t *testing.T) {
	resolve := func(discard, reason string) *antlerv1.ResolveSplitBrainRequest {
		return &antlerv1.ResolveSplitBrainRequest{Keep: "n1", Discard: discard, Reason: reason}
	}

	for _, tc := range []struct {
		name    string
		request *antlerv1.ResolveSplitBrainRequest
		prepare func(*testCluster)
		reason  string
	}{
		{"keep a witness", &antlerv1.ResolveSplitBrainRequest{Keep: "n3"}, nil, "BAD_FIELD"},
		{"discard the kept node", resolve("n1", "why"), nil, "BAD_FIELD"},
		{"without a reason", resolve("n2", " "), nil, "BAD_FIELD"},
		{"keep the standby", &antlerv1.ResolveSplitBrainRequest{Keep: "n2"}, nil, "NOT_SERVED"},
		{"no active master", resolve("", ""), func(c *testCluster) { c.serve("", 6); c.setSplitBrain("", true) }, "NOT_SERVED"},
		{"no split brain", resolve("", ""), func(c *testCluster) { c.setSplitBrain("n1", false) }, "NO_SPLIT_BRAIN"},
		{"backup fails", resolve("n2", "why"), func(c *testCluster) {
			c.node("n2").metadata.asideErr = errors.New("no room")
		}, "NOT_SAVED"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := splitBrain(t)
			if tc.prepare != nil {
				tc.prepare(c)
			}

			_, err := antlerv1.NewClusterServiceClient(c.dial("n1", c.files.Admin)).ResolveSplitBrain(t.Context(), tc.request)
			require.Error(t, err)
			require.Equal(t, tc.reason, reasonOf(t, err), err)

			for _, name := range []string{"n1", "n2", "n3"} {
				require.Empty(t, c.node(name).authority.calls)
			}
		})
	}
}

func TestResolveRequiresAdmin(t *testing.T) {
	c := splitBrain(t)

	_, err := antlerv1.NewClusterServiceClient(c.dial("n1", c.files.Reader)).ResolveSplitBrain(t.Context(), &antlerv1.ResolveSplitBrainRequest{Keep: "n1"})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
}
