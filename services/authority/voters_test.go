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

// configure gives a node another configuration, and starts it again.
func (c *cluster) configure(name string, members []authority.Member) {
	c.t.Helper()

	n := c.nodes[name]
	if n.stop != nil {
		n.stop()
	}

	n.config.Members = members
	c.start(up, name)
}

// TestMoreVotersAndFewer: three voters become five and three again, while n1 serves on.
func TestMoreVotersAndFewer(t *testing.T) {
	t.Parallel()

	c := newClusterOf(t, "n1", "n2", "n3", "n5", "n6")
	five, three := c.members, c.members[:3]

	for _, name := range []string{"n1", "n2", "n3"} {
		c.nodes[name].config.Members = three
	}

	c.formed()

	// New nodes have a vote only by their own configuration, and say so.
	for _, name := range []string{"n5", "n6"} {
		c.configure(name, five)
	}

	c.configure("n3", five)
	c.await("n3", "votes again", votes)

	_, err := c.nodes["n3"].VoterChange(c.ctx())
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters, "n1 and n2 don't know the new ones yet")

	c.configure("n2", five)
	c.await("n2", "votes again", votes)
	c.configure("n1", five)
	c.await("n1", "votes again", votes)
	c.await("n5", "says that it is new", func(s resources.AuthorityStatusSpec) bool { return !s.Voting && s.Error != "" })

	change, err := c.nodes["n2"].VoterChange(c.ctx())
	require.NoError(t, err)
	require.Equal(t, authority.VoterChange{Voters: []string{"n1", "n2", "n3"}, Join: []string{"n5", "n6"}}, change)

	_, err = c.nodes["n2"].ChangeVoters(c.ctx(), "", "")
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters, "nobody signed")

	// A vote that nobody could ask for would count against the rest.
	c.network.close(five[3].RaftAddress, true)

	change, err = c.nodes["n2"].ChangeVoters(c.ctx(), "ann", "more plugs to pull")
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters)
	require.ErrorContains(t, err, "n5 has not got the log of the quorum")
	require.Equal(t, []string{"n1", "n2", "n3"}, change.Voters)

	c.network.close(five[3].RaftAddress, false)

	_, err = c.nodes["n2"].ChangeVoters(c.ctx(), "ann", "more plugs to pull")
	require.NoError(t, err)

	for _, name := range []string{"n5", "n6"} {
		s := c.await(name, "votes", votes)
		require.Empty(t, s.Error)
	}

	change, err = c.nodes["n6"].VoterChange(c.ctx())
	require.NoError(t, err)
	require.Equal(t, authority.VoterChange{Voters: []string{"n1", "n2", "n3", "n5", "n6"}}, change)

	// Their votes count: of five, two may go.
	c.nodes["n2"].stop()
	c.nodes["n3"].stop()
	require.NoError(t, c.nodes["n1"].Outdate(c.ctx(), "n2"))
	c.start(up, "n2", "n3")
	c.await("n2", "votes again", votes)
	c.await("n3", "votes again", votes)

	// Back to three: those who leave stay members, so the others still reach them.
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
	require.Equal(t, uint64(1), c.await("n5", "hears of the quorum", func(s resources.AuthorityStatusSpec) bool { return s.HaveQuorum }).Epoch)
}

// TestVoterThatLeftBeginsAnew: what it remembers of the others may be out of date.
func TestVoterThatLeftBeginsAnew(t *testing.T) {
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
	c.await("n5", "says that it is new", func(s resources.AuthorityStatusSpec) bool { return strings.Contains(s.Error, "new among the voters") })
	c.await("n6", "is told that it left", func(s resources.AuthorityStatusSpec) bool { return strings.Contains(s.Error, "left the quorum") })

	// Nor does its word count for anybody else.
	for _, name := range []string{"n1", "n2", "n3"} {
		c.nodes[name].stop()
	}

	c.start(up, "n1")
	c.await("n1", "waits for one that votes", func(s resources.AuthorityStatusSpec) bool {
		return strings.Contains(s.Reason, "another voter to confirm")
	})
	c.start(up, "n2", "n3")
	c.await("n1", "votes again", votes)

	_, err = c.nodes["n1"].ChangeVoters(c.ctx(), "ann", "more")
	require.ErrorIs(t, err, fsm.ErrCannotChangeVoters)
	require.ErrorContains(t, err, "of n6 has taken part before and was given up")

	c.configure("n6", three)
	c.configure("n6", five)
	c.await("n6", "says that it is new", func(s resources.AuthorityStatusSpec) bool { return strings.Contains(s.Error, "new among the voters") })

	_, err = c.nodes["n1"].ChangeVoters(c.ctx(), "ann", "more")
	require.NoError(t, err)
	c.await("n5", "votes", votes)
	c.await("n6", "votes", votes)
}

func votes(s resources.AuthorityStatusSpec) bool { return s.Voting && s.HaveQuorum }
