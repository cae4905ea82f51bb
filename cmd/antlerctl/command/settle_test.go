package command

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

// recoveringCluster has one persistent problem, and a second one that only the second status request sees.
type recoveringCluster struct {
	antlerv1.ClusterServiceClient

	requests int
}

func (h *recoveringCluster) GetStatus(context.Context, *antlerv1.GetStatusRequest, ...grpc.CallOption) (*antlerv1.GetStatusResponse, error) {
	h.requests++

	out := &antlerv1.ClusterStatus{Problems: []*antlerv1.Problem{{Summary: "n9 is unreachable"}}}
	if h.requests > 1 && h.requests < 3 {
		out.Problems = append(out.Problems, &antlerv1.Problem{Summary: "n2 took over, and 1 of 3 chunkservers are back"})
	}

	return &antlerv1.GetStatusResponse{Cluster: out}, nil
}

// resyncingCluster has a persistent problem whose summary changes with every status request.
type resyncingCluster struct {
	antlerv1.ClusterServiceClient

	requests int
}

func (s *resyncingCluster) GetStatus(context.Context, *antlerv1.GetStatusRequest, ...grpc.CallOption) (*antlerv1.GetStatusResponse, error) {
	s.requests++

	return &antlerv1.GetStatusResponse{Cluster: &antlerv1.ClusterStatus{Problems: []*antlerv1.Problem{
		{Reason: "SERVICE_DOWN", Node: "n2", Subject: "mfsmetalogger", Summary: "it does not run"},
		{Reason: "REPLICA_SYNCING", Node: "n2", Summary: fmt.Sprintf("resyncing (%d %%)", s.requests)},
	}}}, nil
}

// unreachableCluster fails every status request.
type unreachableCluster struct {
	antlerv1.ClusterServiceClient
}

func (unreachableCluster) GetStatus(context.Context, *antlerv1.GetStatusRequest, ...grpc.CallOption) (*antlerv1.GetStatusResponse, error) {
	return nil, status.Error(codes.Unavailable, "gone")
}

func TestSettleReturnsWhenNewProblemsClear(t *testing.T) {
	var out, errs bytes.Buffer

	now := time.Unix(1000, 0)
	s := &settleWaiter{
		app: &app{Environment: Environment{Out: &out, Err: &errs, Now: func() time.Time { return now }}, output: formatTable},
		api: &recoveringCluster{}, start: now.Add(-4 * time.Second),
	}

	s.recordBaseline(t.Context())
	require.NoError(t, s.wait(t.Context()))
	require.Equal(t, "  4.00 s  settling: n2 took over, and 1 of 3 chunkservers are back\n", errs.String())
	require.Equal(t, "no new problems; `antlerctl status` shows the existing ones (took 4.0 s)\n", out.String())
}

func TestSettleMatchesProblemsByReason(t *testing.T) {
	var out, errs bytes.Buffer

	s := &settleWaiter{app: &app{Environment: Environment{Out: &out, Err: &errs, Now: time.Now}, output: formatTable}, api: &resyncingCluster{}}
	s.recordBaseline(t.Context())
	require.NoError(t, s.wait(t.Context()))
	require.Empty(t, errs.String())
	require.Contains(t, out.String(), "no new problems")

	for _, other := range []*antlerv1.Problem{
		{Reason: "SERVICE_DOWN", Node: "n2", Subject: "mfschunkserver"},
		{Reason: "SERVICE_DOWN", Node: "n3", Subject: "mfsmetalogger"},
		{Reason: "REPLICA_FROZEN", Node: "n2"},
		{Summary: "it does not run"},
	} {
		require.True(t, s.isNew(other), other)
	}
}

func TestSettleTimeoutIsNotAnError(t *testing.T) {
	var out, errs bytes.Buffer

	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()

	s := &settleWaiter{app: &app{Environment: Environment{Out: &out, Err: &errs, Now: time.Now}, output: formatTable}, api: &recoveringCluster{requests: 1}}
	require.NoError(t, s.wait(ctx))
	require.Equal(t, "the cluster has not settled yet: n9 is unreachable; n2 took over, and 1 of 3 chunkservers are back: see `antlerctl status`\n", out.String())

	out.Reset()

	s.api = unreachableCluster{}
	require.NoError(t, s.wait(ctx))
	require.Equal(t, "the cluster has not settled yet: no node has reported the cluster status: see `antlerctl status`\n", out.String())

	out.Reset()

	s.output, s.api = formatJSON, &recoveringCluster{requests: 1}
	require.NoError(t, s.wait(ctx))
	require.Equal(t, `{"whole":false,"remaining":["n9 is unreachable","n2 took over, and 1 of 3 chunkservers are back"],"before":[]}`+"\n", out.String())
}

func TestSettleReportsExistingProblems(t *testing.T) {
	var out, errs bytes.Buffer

	s := &settleWaiter{app: &app{Environment: Environment{Out: &out, Err: &errs, Now: time.Now}, output: formatJSON}, api: &recoveringCluster{requests: 3}}
	s.recordBaseline(t.Context())
	require.NoError(t, s.wait(t.Context()))
	require.Equal(t, `{"whole":false,"remaining":[],"before":["n9 is unreachable"]}`+"\n", out.String())

	// Earlier problems that have since cleared are not reported.
	out.Reset()

	s.output, s.before = formatTable, []*antlerv1.Problem{{Summary: "n8 is unreachable"}, {Summary: "n9 is unreachable"}}
	require.NoError(t, s.showOutcome(s.compare(nil)))
	require.Contains(t, out.String(), "the cluster is healthy (took ")
}

func TestSettleStopsOnCancel(t *testing.T) {
	var out, errs bytes.Buffer

	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	s := &settleWaiter{app: &app{Environment: Environment{Out: &out, Err: &errs, Now: time.Now}, output: formatTable}, api: &recoveringCluster{requests: 1}}
	require.ErrorIs(t, s.wait(ctx), context.Canceled)
	require.Contains(t, out.String(), "the cluster has not settled yet: ")
}

func TestOtherStartingServicesAreNew(t *testing.T) {
	starting := func(services string) *antlerv1.Problem {
		return &antlerv1.Problem{Reason: "SERVICES_STARTING", Node: "n2", Summary: "n2 is starting " + services}
	}
	waiter := &settleWaiter{before: []*antlerv1.Problem{starting("mfsmetalogger")}}

	require.False(t, waiter.isNew(starting("mfsmetalogger")))
	require.True(t, waiter.isNew(starting("mfsmetalogger, mfsmount")))
}
