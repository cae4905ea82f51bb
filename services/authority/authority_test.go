package authority_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest/observer"

	"antler/api/resources"
	"antler/services/authority"
	"antler/services/authority/fsm"
)

func TestClusterFormsAndFailsOver(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()

	for _, n := range []string{"n1", "n2", "n3"} {
		s := c.await(n, "sees the cluster formed", func(s resources.AuthorityStatusSpec) bool { return s.Formatted })
		require.Equal(t, []string{"n1", "n2"}, s.UpToDate)
		require.Equal(t, "k", s.ClusterID)
	}

	// The leadership is kept off the active node.
	c.await("n2", "n1 is not the leader", func(s resources.AuthorityStatusSpec) bool { return s.Leader != "" && s.Leader != "n1" })

	// The holder crashes. The next holder waits until its lease has expired.
	before := time.Now()

	c.nodes["n1"].stop()

	s := c.serves("n2", 2)
	timing := testTiming()
	require.GreaterOrEqual(t, time.Since(before), timing.GrantWait-timing.RenewInterval-timing.RenewTimeout)
	require.Equal(t, "n2", s.Holder)

	// The old holder returns, and learns of the new one.
	c.start(up, "n1")
	s = c.await("n1", "knows epoch 2", func(s resources.AuthorityStatusSpec) bool { return s.Epoch == 2 })
	require.False(t, s.MayRun() && !s.Starting)
	require.ErrorIs(t, c.nodes["n1"].Outdate(c.ctx(), "n2"), fsm.ErrNotHolder)
}

func TestIsolatedHolderStopsBeforeNextStarts(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.network.isolate("n1", true)
	cut := time.Now()

	lost := make(chan time.Time, 1)

	go func() {
		c.await("n1", "loses its lease", func(s resources.AuthorityStatusSpec) bool { return !s.LeaseValid })
		lost <- time.Now()
	}()

	c.serves("n2", 2)

	got := time.Now()

	select {
	case at := <-lost:
		require.GreaterOrEqual(t, got.Sub(at), testTiming().AddressDeadline)
	case <-c.ctx().Done(): // await has failed and reported the cause
	}

	// Without a quorum it cannot commit anything.
	ctx, cancel := context.WithTimeout(t.Context(), testTiming().LeaseTTL)
	defer cancel()

	require.Error(t, c.nodes["n1"].Outdate(ctx, "n2"))

	// It cannot win, so it does not campaign: its term would depose the other nodes' leader.
	require.Empty(t, c.nodes["n1"].campaigns(cut))

	c.network.isolate("n1", false)
	c.await("n1", "learns the new holder", func(s resources.AuthorityStatusSpec) bool { return s.Holder == "n2" })
}

func TestHolderSurvivesLeaderFailure(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()

	leader := c.await("n2", "n1 is not the leader", func(s resources.AuthorityStatusSpec) bool { return s.Leader != "" && s.Leader != "n1" }).Leader
	c.nodes[leader].stop()

	c.await("n1", "finds another leader", func(s resources.AuthorityStatusSpec) bool { return s.Leader != "" && s.Leader != leader })
	require.EqualValues(t, 1, c.serves("n1", 1).Epoch)
}

// campaigns returns the node's log entries for the campaigns since the given time.
func (n *node) campaigns(since time.Time) []observer.LoggedEntry {
	return n.log.FilterMessageSnippet("campaigning for Raft leadership").Filter(func(e observer.LoggedEntry) bool { return e.Time.After(since) }).All()
}

// The holder's link to the leader is cut, so no renewal arrives, while the third node reaches both. The holder keeps
// serving, and the new leader stays.
func TestHolderDeposesUnreachableLeader(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	// With these times, Raft's own election would outlast the lease, and a leader that waits for the test host's disk
	// does not count as unreachable.
	for _, n := range c.nodes {
		timing := &n.config.Timing
		timing.RaftHeartbeat, timing.RaftElection, timing.LeaderSilence = 1900*time.Millisecond, 1900*time.Millisecond, 1500*time.Millisecond
		timing.LeaseTTL, timing.GrantWait = 4500*time.Millisecond, 5500*time.Millisecond
		timing.RaftLeaderLease = timing.RaftHeartbeat
		timing.GuardMin += timing.GrantWait
		timing.DeposedLeaderBackoff = 3 * timing.TransferDelay
	}

	c.formed()

	start := c.await("n1", "follows the witness", func(s resources.AuthorityStatusSpec) bool { return s.Leader == "n3" })
	// A node whose log is behind is not elected, so wait until n1 has all bootstrap entries.
	c.await("n1", "is renewed", func(s resources.AuthorityStatusSpec) bool {
		return s.LeaseUntil.Sub(start.LeaseUntil) > testTiming().RenewInterval
	})

	c.network.link("n1", "n3", true)
	cut := time.Now()

	c.await("n1", "leads", func(s resources.AuthorityStatusSpec) bool { return s.Leader == "n1" && s.LeaseValid })
	c.await("n1", "transfers the leadership to the node that reaches all others", func(s resources.AuthorityStatusSpec) bool { return s.Leader == "n2" && s.LeaseValid })
	require.Equal(t, "n3", c.nodes["n2"].Reports()["n1"].Report.Unheard)

	c.network.link("n1", "n3", false)
	c.await("n1", "follows the witness again", func(s resources.AuthorityStatusSpec) bool { return s.Leader == "n3" && s.LeaseValid })
	require.EqualValues(t, 1, c.serves("n1", 1).Epoch)
	require.Len(t, c.nodes["n1"].campaigns(cut), 1)
}

// The leader relays the active node's wall clock to all other nodes. The active node receives none.
func TestNodesReceiveActiveNodeClock(t *testing.T) {
	t.Parallel()

	const ahead = time.Hour

	c := newCluster(t)
	received := make(chan [2]string, 1000)

	for _, n := range c.nodes {
		n.config.OnActiveClock = func(from string, at time.Time) {
			if by := time.Until(at); by > ahead-time.Minute && by <= ahead {
				select {
				case received <- [2]string{n.config.Self, from}:
				default: // the channel is full
				}
			}
		}
	}

	// Only the reported clock is ahead. Everything else uses a monotonic clock.
	c.nodes["n1"].config.WallClock = func() time.Time { return time.Now().Add(ahead) }
	c.formed()

	ctx := c.ctx()

	for seen := map[string]bool{}; !seen["n2"] || !seen["n3"]; {
		select {
		case who := <-received:
			require.Equal(t, "n1", who[1])
			require.NotEqual(t, "n1", who[0])

			seen[who[0]] = true
		case <-ctx.Done():
			require.Fail(t, "not every node received the time", "%v", seen)
		}
	}

	for _, n := range []string{"n2", "n3"} {
		require.Eventually(t, func() bool { return c.nodes[n].Reports()[n].Report.ClockAhead == -ahead }, waitTimeout, 10*time.Millisecond, n)
	}
}

func TestSwitchoverSkipsGrantWait(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()

	c.await("n3", "knows epoch 1", func(s resources.AuthorityStatusSpec) bool { return s.Epoch == 1 })
	require.ErrorIs(t, c.nodes["n3"].SetTarget(c.ctx(), "n3"), fsm.ErrNotReplica)
	require.NoError(t, c.nodes["n3"].SetTarget(c.ctx(), "n2"))
	c.await("n1", "sees the switchover request", func(s resources.AuthorityStatusSpec) bool { return s.Target == "n2" })

	before := time.Now()

	require.NoError(t, c.nodes["n1"].Release(c.ctx(), "switchover", false))
	require.False(t, c.nodes["n1"].LeaseValid())
	require.Empty(t, c.serves("n2", 2).Target)
	require.Less(t, time.Since(before), testTiming().GrantWait)
}

func TestOutdatedReplicaIsNotGranted(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()

	require.NoError(t, c.nodes["n1"].Outdate(c.ctx(), "n2"))
	c.await("n3", "n2 is outdated", func(s resources.AuthorityStatusSpec) bool { return len(s.UpToDate) == 1 })

	no := func(context.Context) (bool, error) { return false, nil }
	require.NoError(t, c.nodes["n1"].MarkUpToDate(c.ctx(), "n2", no))
	require.Equal(t, []string{"n1"}, c.await("n1", "", func(resources.AuthorityStatusSpec) bool { return true }).UpToDate)

	// The kernel requests fencing while the check is in progress. The Outdate takes precedence.
	overtaken := func(ctx context.Context) (bool, error) { return true, c.nodes["n1"].Outdate(ctx, "n2") }
	require.ErrorIs(t, c.nodes["n1"].MarkUpToDate(c.ctx(), "n2", overtaken), fsm.ErrStaleObservation)

	c.nodes["n1"].stop()

	s := c.await("n2", "reports why no node is active", func(s resources.AuthorityStatusSpec) bool {
		return s.HaveQuorum && strings.Contains(s.Reason, "n2 lacks acknowledged writes")
	})
	require.Contains(t, s.Reason, "antlerctl failover NODE --force")

	// The operator forces a failover.
	require.ErrorIs(t, c.nodes["n2"].ForceGrant(c.ctx(), "n2", "", ""), fsm.ErrUnsigned)
	require.NoError(t, c.nodes["n2"].ForceGrant(c.ctx(), "n2", "ann", "n1 burnt down"))
	require.Equal(t, "ann", c.serves("n2", 2).Audit[0].Who)
}

func TestClusterOfOne(t *testing.T) {
	t.Parallel()

	c := newClusterOf(t, "n1")
	c.start(blank, "n1")
	c.await("n1", "has consent", func(s resources.AuthorityStatusSpec) bool { return s.Phase == resources.AuthorityPhaseForming })
	c.nodes["n1"].Report(up)
	c.serves("n1", 1)
	require.NoError(t, c.nodes["n1"].Formatted(c.ctx()))

	c.nodes["n1"].stop()
	c.start(up, "n1")
	require.True(t, c.serves("n1", 1).Formatted)
}

func TestNonVoterSeesClusterState(t *testing.T) {
	t.Parallel()

	c := newClusterOf(t, "n1", "n2", "n3", "n4")
	c.start(blank, "n4")
	c.formed()

	s := c.await("n4", "sees the holder and itself", func(s resources.AuthorityStatusSpec) bool {
		return s.Holder == "n1" && s.Members[0].Alive && s.Members[3].Alive
	})
	require.False(t, s.Voting)
	require.Empty(t, s.Error)
	require.Equal(t, "up", c.nodes["n4"].Reports()["n1"].Report.Replica.Phase)
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	good := newCluster(t).nodes["n1"].config

	for name, tc := range map[string]struct {
		change func(*authority.Config)
		want   string
	}{
		"not a member":    {func(c *authority.Config) { c.Self = "n9" }, `node "n9" is not a member`},
		"even number":     {func(c *authority.Config) { c.Members = c.Members[:2] }, "2 voters: the number must be odd"},
		"invalid timings": {func(c *authority.Config) { c.Timing.LeaseTTL *= 9 }, "validate timings"},
		"no listener":     {func(*authority.Config) {}, "needs a listener"},
	} {
		t.Run(name, func(t *testing.T) {
			config := good
			tc.change(&config)

			_, err := authority.New(config)
			require.ErrorContains(t, err, tc.want)
		})
	}
}

func TestForceGrantIsRejectedDuringLease(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.await("n3", "knows epoch 1", func(s resources.AuthorityStatusSpec) bool { return s.Epoch == 1 })
	require.ErrorIs(t, c.nodes["n3"].ForceGrant(c.ctx(), "n2", "ann", "too early"), fsm.ErrLeaseRunning)
	c.serves("n1", 1)
}

func TestPlannedRestartKeepsTheEpoch(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()

	require.NoError(t, c.nodes["n1"].RecordVersion(c.ctx(), 7, 99))
	require.NoError(t, c.nodes["n1"].Hold(c.ctx(), testTiming().RestartHold))

	before := time.Now()

	c.nodes["n1"].stop()

	// Nothing may happen for longer than the leader would wait without the hold. There is no event to wait for, so
	// sleep.
	timer := time.NewTimer(testTiming().GrantWait + testTiming().RenewInterval)
	defer timer.Stop()

	<-timer.C
	c.start(up, "n1")
	c.mayServeUntilLease("n1")

	s := c.serves("n1", 1)
	require.Less(t, time.Since(before), testTiming().RestartHold)
	require.EqualValues(t, 7, s.MetaVersion)

	// The new run clears the hold, so a crash now causes only the usual wait.
	c.await("n2", "the hold is cleared", func(s resources.AuthorityStatusSpec) bool { return s.Hold == 0 })
	c.nodes["n1"].stop()

	before = time.Now()

	c.serves("n2", 2)
	require.Less(t, time.Since(before), testTiming().RestartHold/2)
	require.ErrorIs(t, c.nodes["n2"].RecordVersion(c.ctx(), 6, 99), fsm.ErrOldVersion)
	require.ErrorIs(t, c.nodes["n2"].RecordVersion(c.ctx(), 8, 98), fsm.ErrForeignMetadata)
	require.NoError(t, c.nodes["n2"].AcceptVersion(c.ctx(), 6, 99, "ann", "restored from a metalogger"))
	require.NoError(t, c.nodes["n2"].RecordVersion(c.ctx(), 6, 99))
}

// mayServeUntilLease asserts that a restarted node lets mfsmaster keep serving until it has a lease of its own.
func (c *cluster) mayServeUntilLease(name string) {
	c.t.Helper()

	for n := c.nodes[name]; ; {
		changed := n.Changed()

		s, _ := n.Status()
		require.True(c.t, s.MayRun(), "%+v", s)

		if s.LeaseValid {
			return
		}

		select {
		case <-changed:
		case <-c.ctx().Done():
			require.Fail(c.t, "no lease")
		}
	}
}

func TestFailedHolderIsReplaced(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()

	require.NoError(t, c.nodes["n1"].Release(c.ctx(), "fsck found errors", true))
	s := c.serves("n2", 2)
	require.Equal(t, resources.GiveUp{Epoch: 1, Failed: true, Reason: "fsck found errors", Streak: 1}, s.GiveUps["n1"])
}

// The only node that can serve releases the epoch while it is isolated.
func TestUnansweredReleaseIsRetried(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.nodes["n2"].Report(resources.Report{Replica: resources.ReplicaReport{Phase: "down", Error: "its disk is gone"}})
	c.await("n1", "n2 cannot serve", func(s resources.AuthorityStatusSpec) bool { return s.HaveQuorum })

	c.network.isolate("n1", true)

	ctx, cancel := context.WithTimeout(t.Context(), testTiming().RenewTimeout)
	defer cancel()

	require.Error(t, c.nodes["n1"].Release(ctx, "switchover", false))

	c.network.isolate("n1", false)
	c.serves("n1", 2)
}

// A new cluster that awaits a restore creates its replicas, but grants no epoch until the operator has chosen the
// metadata.
func TestNewClusterAwaitsARestore(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	for _, n := range c.nodes {
		n.config.AwaitRestore = true
	}

	c.start(blank, "n1", "n2", "n3")

	for _, n := range []string{"n1", "n2"} {
		c.await(n, "has consent", func(s resources.AuthorityStatusSpec) bool { return s.Phase == resources.AuthorityPhaseForming })
		c.nodes[n].Report(up)
	}

	for _, n := range []string{"n1", "n2", "n3"} {
		s := c.await(n, "reports the wait reason", func(s resources.AuthorityStatusSpec) bool {
			return strings.Contains(s.Reason, "metadata.awaitRestore")
		})
		require.Zero(t, s.Epoch)
	}

	require.NoError(t, c.nodes["n2"].Restore(c.ctx(), "n2", 90, 7, "ann", "all nodes are lost"))

	s := c.serves("n2", 1)
	require.False(t, s.Formatted, "its file system is not created yet")
	require.EqualValues(t, 90, s.MetaVersion)
	require.EqualValues(t, 7, s.MetadataID)
	require.NoError(t, c.nodes["n2"].Formatted(c.ctx()))

	c.nodes["n2"].stop()
	c.await("n3", "n2's lease has expired", func(s resources.AuthorityStatusSpec) bool {
		return strings.Contains(s.Reason, "n1 lacks acknowledged writes")
	})
}
