package authority_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/timing"
)

// awaitVoters waits until the node sees all members vote.
func (c *cluster) awaitVoters(name string) resources.AuthorityStatusSpec {
	c.t.Helper()

	return c.await(name, "sees all voters", func(s resources.AuthorityStatusSpec) bool {
		return !slices.ContainsFunc(s.Members, func(m resources.MemberStatus) bool { return !m.Voting })
	})
}

// setProfile retries while a new leader has not heard from every voter.
func (c *cluster) setProfile(name, profile string) {
	c.t.Helper()

	ctx := c.ctx()

	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		assert.NoError(t, c.nodes[name].SetTimingProfile(ctx, profile, "ann", "test"))
	}, waitTimeout, 100*time.Millisecond)
}

func TestLeaseOfEarlierProfileIsWaitedOut(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	require.Empty(t, c.serves("n1", 1).TimingProfile)

	c.setProfile("n2", timing.ProfileSlow)
	c.awaitLeader("n1", "n3")

	require.Eventually(t, func() bool {
		s, _ := c.nodes["n1"].Status()

		return time.Until(s.LeaseUntil) > timing.Default().GrantWait
	}, waitTimeout, 10*time.Millisecond, "n1 has a long lease")

	// The holder does not learn of the next change, and the leader that made it is replaced.
	c.network.isolate("n1", true)
	require.NoError(t, c.nodes["n2"].SetTimingProfile(c.ctx(), timing.NoProfile, "ann", "test"))
	c.nodes["n3"].stop()
	c.start(up, "n3")

	s := c.serves("n2", 2)
	require.False(t, c.nodes["n1"].LeaseValid())
	require.Equal(t, testTiming().LeaseTTL, s.LeaseTTL)
	require.Len(t, s.Audit, 2)

	c.await("n2", "the change is complete", func(s resources.AuthorityStatusSpec) bool { return s.GrantWait == testTiming().GrantWait })
}

func TestUnusableProfileIsRefused(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.nodes["n2"].stop()
	c.await("n1", "misses n2", func(s resources.AuthorityStatusSpec) bool { return s.Members[0].Alive && !s.Members[1].Alive })

	for profile, want := range map[string]string{
		"": "no such profile", "quick": "no such profile", timing.ProfileFast: "DRBD needs", timing.ProfileSlow: "is unreachable",
	} {
		err := c.nodes["n1"].SetTimingProfile(c.ctx(), profile, "ann", "test")
		require.ErrorIs(t, err, fsm.ErrCannotSetProfile)
		require.ErrorContains(t, err, want)
	}
}

// newSharedLogCluster returns three replicas with the timings of a shared log, once one of them serves.
func newSharedLogCluster(t *testing.T) *cluster {
	t.Helper()

	c := newCluster(t)
	c.members[2].Replica = true

	for _, n := range c.nodes {
		// Raft's own election is slow enough never to precede a campaign.
		times := testTiming().ForSharedLog()
		times.RaftHeartbeat, times.RaftElection, times.RaftLeaderLease, times.ApplyTimeout = 3*time.Second, 3*time.Second, 3*time.Second, 4*time.Second
		times.LeaseTTL, times.GrantWait, times.GuardMin = 7*time.Second, 8*time.Second, time.Minute
		times.LeaderSilence = timing.Default().LeaderSilence
		n.config.Timing = times
	}

	c.start(blank, "n1", "n2", "n3")

	for name, n := range c.nodes {
		c.await(name, "has consent", func(s resources.AuthorityStatusSpec) bool { return s.Phase == resources.AuthorityPhaseForming })
		n.Report(up)
	}

	return c
}

// awaitLeadingHolder waits until the node sees a holder other than not, which is also the leader.
func (c *cluster) awaitLeadingHolder(name, not string) string {
	c.t.Helper()

	return c.await(name, "the holder leads", func(s resources.AuthorityStatusSpec) bool {
		return s.Holder != "" && s.Holder != not && s.Leader == s.Holder
	}).Holder
}

func TestSharedLogKeepsLeaderOnHolder(t *testing.T) {
	t.Parallel()

	c := newSharedLogCluster(t)
	require.Equal(t, timing.ProfileFast, c.awaitVoters("n1").TimingProfile)

	// A busy test host could cause further failovers with that profile.
	c.setProfile("n1", timing.ProfileStandard)

	first := c.awaitLeadingHolder("n1", "")
	c.await(first, "has a lease", func(s resources.AuthorityStatusSpec) bool { return s.LeaseValid })

	// A switchover to the better of two standbys.
	others := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(n string) bool { return n == first })
	ready := up
	ready.Follower.Phase = resources.FollowerPhaseReady
	c.nodes[others[1]].Report(ready)

	c.await(first, "finds the successor", func(resources.AuthorityStatusSpec) bool {
		report, ok := c.nodes[first].PeerReport()

		return ok && report.Report.Follower == ready.Follower
	})

	require.NoError(t, c.nodes[first].SetTarget(c.ctx(), others[1]))
	require.NoError(t, c.nodes[first].Release(c.ctx(), "switchover", false))

	switched := time.Now()
	second := c.awaitLeadingHolder(first, first)
	c.awaitVoters(first)

	// A power cut of the holder, which is the leader.
	c.network.isolate(second, true)

	third := c.awaitLeadingHolder(first, second)
	c.await(third, "has a lease", func(s resources.AuthorityStatusSpec) bool { return s.LeaseValid })

	require.False(t, c.nodes[second].LeaseValid())
	require.NotEmpty(t, append(c.nodes[first].campaigns(switched), c.nodes[others[0]].campaigns(switched)...))
}
