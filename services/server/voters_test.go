package server

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/fsm"
)

func TestChangeVoters(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)

	client := antlerv1.NewClusterServiceClient(c.dial("n2", c.files.Admin))
	fake := c.node("n2").authority

	plan, err := client.ChangeVoters(t.Context(), &antlerv1.ChangeVotersRequest{})
	require.NoError(t, err)
	require.False(t, plan.Done)
	require.Equal(t, []string{"n3"}, plan.Join)
	require.Equal(t, []string{"n1", "n2"}, plan.Voters)
	require.Equal(t, []string{"plan voters"}, fake.calls)

	_, err = client.ChangeVoters(t.Context(), &antlerv1.ChangeVotersRequest{Apply: true})
	require.Equal(t, codes.InvalidArgument, status.Code(err), "the reason is missing")

	done, err := client.ChangeVoters(t.Context(), &antlerv1.ChangeVotersRequest{Apply: true, Reason: "more plugs"})
	require.NoError(t, err)
	require.True(t, done.Done)
	require.Equal(t, []string{"n1", "n2", "n3"}, done.Voters)
	require.Equal(t, "change voters by admin because more plugs", fake.calls[1])

	fake.err = &fsm.Rejection{Code: fsm.ErrCannotChangeVoters, Detail: "n3 must be there"}

	plan, err = client.ChangeVoters(t.Context(), &antlerv1.ChangeVotersRequest{})
	require.NoError(t, err, "a dry run reports the refusal in the plan")
	require.Equal(t, "n3 must be there", plan.Refused)

	_, err = client.ChangeVoters(t.Context(), &antlerv1.ChangeVotersRequest{Apply: true, Reason: "more plugs"})
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.Equal(t, "CANNOT_CHANGE_VOTERS", reasonOf(t, err))
}
