package authority_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority"
	"antler/services/authority/fsm"
)

// configure restarts a node with another configuration.
func (c *cluster) configure(name string, members []authority.Member) {
	c.t.Helper()

	n := c.nodes[name]
	if n.stop != nil {
		n.stop()
	}

	n.config.Members = members
	c.start(up, name)
}

// The voters change from three to five and back, while n1 keeps serving.
func TestAddAndRemoveVoters(t *testing.T) {
	t.Parallel()

	c := newClusterOf(t, "n1", "n2", "n3", "n5", "n6")
	five, three := c.members, c.members[:3]

	for _, name := range []string{"n1", "n2", "n3"} {
		c.nodes[name].config.Members = three
	}

	c.formed()

	// The new nodes are voters only in their own configuration, and report that.
	for _, name := range []string{"n5", "n6"} {
		c.configure(name, five)
	}

	c.configure("n3", five)
	c.await("n3", "votes again", votes)

	_, err := c.nodes["n3"].VoterChange(c.ctx())
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters, "n1 and n2 do not have the new configuration yet")

	c.configure("n2", five)
	c.await("n2", "votes again", votes)
	c.configure("n1", five)
	c.await("n1", "votes again", votes)
	c.await("n5", "reports that it is a new voter", func(s resources.AuthorityStatusSpec) bool { return !s.Voting && s.Error != "" })

	change, err := c.nodes["n2"].VoterChange(c.ctx())
	require.NoError(t, err)
	require.Equal(t, authority.VoterChange{Voters: []string{"n1", "n2", "n3"}, Join: []string{"n5", "n6"}}, change)

	_, err = c.nodes["n2"].ChangeVoters(c.ctx(), "", "")
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters, "no author and reason")

	// An unreachable voter would count against the majority.
	c.network.close(five[3].RaftAddress, true)

	change, err = c.nodes["n2"].ChangeVoters(c.ctx(), "ann", "tolerate two failures")
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters)
	require.ErrorContains(t, err, "n5 did not receive the Raft log")
	require.Equal(t, []string{"n1", "n2", "n3"}, change.Voters)

	c.network.close(five[3].RaftAddress, false)

	_, err = c.nodes["n2"].ChangeVoters(c.ctx(), "ann", "tolerate two failures")
	require.NoError(t, err)

	for _, name := range []string{"n5", "n6"} {
		s := c.await(name, "votes", votes)
		require.Empty(t, s.Error)
	}

	change, err = c.nodes["n6"].VoterChange(c.ctx())
	require.NoError(t, err)
	require.Equal(t, authority.VoterChange{Voters: []string{"n1", "n2", "n3", "n5", "n6"}}, change)

	// Their votes count: five voters tolerate two failures.
	c.nodes["n2"].stop()
	c.nodes["n3"].stop()
	require.NoError(t, c.nodes["n1"].Outdate(c.ctx(), "n2"))
	c.start(up, "n2", "n3")
	c.await("n2", "votes again", votes)
	c.await("n3", "votes again", votes)

	// Back to three. The leaving nodes remain members, so the others can still reach them.
	fewer := slices.Clone(five)
	fewer[3].Voter, fewer[4].Voter = false, false

	for _, name := range []string{"n3", "n2", "n1"} {
		c.configure(name, fewer)
		c.await(name, "votes again", votes)
	}

	change, err = c.nodes["n1"].ChangeVoters(c.ctx(), "ann", "fewer")
	require.NoError(t, err)
	require.Equal(t, authority.VoterChange{Voters: []string{"n1", "n2", "n3"}, Leave: []string{"n5", "n6"}}, change)

	c.configure("n5", fewer)
	c.nodes["n6"].stop()
	c.nodes["n3"].stop()
	require.NoError(t, c.nodes["n1"].MarkUpToDate(c.ctx(), "n2", func(context.Context) (bool, error) { return true, nil }), "n1 and n2 are a quorum of three")
	require.Equal(t, uint64(1), c.await("n5", "reaches the quorum", func(s resources.AuthorityStatusSpec) bool { return s.HaveQuorum }).Epoch)
}

// The roster of a voter that has left may be outdated.
func TestFormerVoterRejoinsWithNewStore(t *testing.T) {
	t.Parallel()

	c := newClusterOf(t, "n1", "n2", "n3", "n5", "n6")
	five := c.members
	three := slices.Clone(five)
	three[3].Voter, three[4].Voter = false, false

	c.start(up, "n5", "n6")
	c.formed()

	for _, name := range []string{"n1", "n2", "n3"} {
		c.configure(name, three)
		c.await(name, "votes again", votes)
	}

	_, err := c.nodes["n1"].ChangeVoters(c.ctx(), "ann", "fewer")
	require.NoError(t, err)

	// n5 has its new configuration, and n6 never gets it.
	c.configure("n5", three)

	for _, name := range []string{"n1", "n2", "n3", "n5", "n6"} {
		c.configure(name, five)
	}

	c.await("n1", "votes again", votes)
	c.await("n5", "reports that it is a new voter", func(s resources.AuthorityStatusSpec) bool { return strings.Contains(s.Error, "is a new voter") })
	c.await("n6", "learns that it has left", func(s resources.AuthorityStatusSpec) bool { return strings.Contains(s.Error, "left the quorum") })

	// Its roster cannot confirm another node's store either.
	for _, name := range []string{"n1", "n2", "n3"} {
		c.nodes[name].stop()
	}

	c.start(up, "n1")
	c.await("n1", "waits for a valid voter", func(s resources.AuthorityStatusSpec) bool {
		return strings.Contains(s.Reason, "another voter to confirm")
	})
	c.start(up, "n2", "n3")
	c.await("n1", "votes again", votes)

	_, err = c.nodes["n1"].ChangeVoters(c.ctx(), "ann", "more")
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters)
	require.ErrorContains(t, err, "of n6 has voted before and was retired")

	c.configure("n6", three)
	c.configure("n6", five)
	c.await("n6", "reports that it is a new voter", func(s resources.AuthorityStatusSpec) bool { return strings.Contains(s.Error, "is a new voter") })

	_, err = c.nodes["n1"].ChangeVoters(c.ctx(), "ann", "more")
	require.NoError(t, err)
	c.await("n5", "votes", votes)
	c.await("n6", "votes", votes)
}

func votes(s resources.AuthorityStatusSpec) bool { return s.Voting && s.HaveQuorum }
