package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/fsm"
)

func TestSetTiming(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)

	client, fake := antlerv1.NewClusterServiceClient(c.dial("n2", c.files.Admin)), c.node("n2").authority

	_, err := antlerv1.NewClusterServiceClient(c.dial("n2", c.files.Reader)).SetTiming(t.Context(), &antlerv1.SetTimingRequest{Profile: "slow"})
	require.Equal(t, "ROLE", reasonOf(t, err))

	for _, profile := range []string{"", "quick"} {
		_, err = client.SetTiming(t.Context(), &antlerv1.SetTimingRequest{Profile: profile})
		require.Equal(t, "BAD_FIELD", reasonOf(t, err))
		require.ErrorContains(t, err, "use one of fast, standard, slow, none")
	}

	reply, err := client.SetTiming(t.Context(), &antlerv1.SetTimingRequest{Profile: "Slow "})
	require.NoError(t, err)
	require.Equal(t, "slow", reply.GetProfile())
	require.Equal(t, []string{"timing slow by admin because no reason given"}, fake.calls)

	fake.err = &fsm.Rejection{Code: fsm.ErrCannotSetProfile, Detail: "n3 is too old"}

	_, err = client.SetTiming(t.Context(), &antlerv1.SetTimingRequest{Profile: "standard"})
	require.Equal(t, "CANNOT_SET_PROFILE", reasonOf(t, err))
}
