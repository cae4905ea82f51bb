package authority_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/timing"
)

// patientTiming returns times with which a busy test host causes no outage, and a lease outlasts one outage and the
// test network's slow reconnect.
func patientTiming() timing.Timing {
	times := timing.Default()
	times.OutageMin, times.StableAfter, times.AliveWithin = 4*time.Second, 2*time.Minute, 4*time.Second
	times.LeaseTTL, times.GrantWait, times.GuardMin = 12*time.Second, 14*time.Second, time.Minute
	times.HandshakeTimeout, times.TransferDelay = testTiming().HandshakeTimeout, testTiming().TransferDelay
	times.DeposedLeaderBackoff = times.TransferDelay

	return times
}

// newPatientCluster returns a formed cluster that the witness leads.
func newPatientCluster(t *testing.T) *cluster {
	t.Helper()

	c := newCluster(t)

	for _, n := range c.nodes {
		n.config.Timing = patientTiming()
	}

	c.formed()
	c.awaitLeader("n1", "n3")

	return c
}

// awaitLeader waits until the node has had an answer from the leader.
func (c *cluster) awaitLeader(name, leader string) {
	c.t.Helper()
	c.await(name, "follows "+leader, func(s resources.AuthorityStatusSpec) bool { return s.Leader == leader })
}

// cutOff isolates the node for one outage, and calls during before it ends.
func (c *cluster) cutOff(name string, during func()) {
	c.network.isolate(name, true)
	time.Sleep(patientTiming().OutageMin + patientTiming().RenewInterval)
	during()
	c.network.isolate(name, false)
}

// Each outage is shorter than the lease, so the holder could keep its epoch forever.
func TestFlappingHolderCostsOneFailover(t *testing.T) {
	t.Parallel()

	c := newPatientCluster(t)
	serving := up
	serving.Master.Phase = string(resources.MasterPhaseServing)
	c.nodes["n1"].Report(serving)

	var before resources.AuthorityStatusSpec

	c.cutOff("n1", func() { before, _ = c.nodes["n1"].Status() })

	require.Eventually(t, func() bool {
		s, _ := c.nodes["n1"].Status()

		return s.Epoch > 1 || s.LeaseUntil.After(before.LeaseUntil)
	}, waitTimeout, 10*time.Millisecond, "the first outage has ended")

	c.cutOff("n1", func() {})

	c.serves("n2", 2)
	c.await("n2", "sees n1 as unstable", func(s resources.AuthorityStatusSpec) bool { return s.Members[0].Alive && s.Members[0].Unstable })

	// n1 would normally be preferred to the node that has released the epoch.
	require.NoError(t, c.nodes["n2"].Release(c.ctx(), "test", false))
	c.serves("n2", 3)
}

// The holder's DRBD has lost its peer in the outage. If the holder outdated the peer, the next outage would stop the
// service.
func TestCutOffHolderDoesNotOutdatePeer(t *testing.T) {
	t.Parallel()

	c := newPatientCluster(t)
	ctx, outdated := c.ctx(), make(chan error, 1)

	c.cutOff("n1", func() {
		frozen := up
		frozen.Replica.Suspended = "fencing"
		c.nodes["n1"].Report(frozen)

		go func() { outdated <- c.nodes["n1"].Outdate(ctx, "n2") }()
	})

	require.ErrorIs(t, <-outdated, fsm.ErrStaleEpoch)
	require.Equal(t, []string{"n1", "n2"}, c.serves("n2", 2).UpToDate)
}

func TestWitnessWithoutStoreIsReportedAndNeverLeads(t *testing.T) {
	t.Parallel()

	for name, damage := range map[string]func(dir string) error{
		"damaged": func(dir string) error { return os.WriteFile(filepath.Join(dir, "raft.db"), []byte("garbage"), 0o600) },
		"empty":   os.RemoveAll,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			c := newPatientCluster(t)
			c.nodes["n3"].stop()
			require.NoError(t, damage(c.nodes["n3"].config.Dir))

			restarted := time.Now()

			c.start(up, "n3")
			c.awaitLeader("n1", "n2")

			why := c.await("n3", "has an error", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" }).Error
			c.await("n1", "sees that only n3 does not vote", func(s resources.AuthorityStatusSpec) bool {
				return s.Members[0].Voting && s.Members[1].Voting && s.Members[2].Alive && !s.Members[2].Voting &&
					c.nodes["n1"].Reports()["n3"].Report.NotVoting == why
			})

			// There is no event to wait for.
			time.Sleep(2 * patientTiming().TransferDelay)

			for _, n := range c.nodes {
				for _, entry := range n.log.FilterMessageSnippet("transferring Raft leadership").All() {
					require.False(t, entry.Time.After(restarted) && entry.ContextMap()["to"] == "n3")
				}
			}

			c.serves("n1", 1)
		})
	}
}

func TestLossOfInactiveNodeKeepsLease(t *testing.T) {
	t.Parallel()

	c := newPatientCluster(t)
	lapsed := make(chan struct{}, 1)

	go func() {
		for ; t.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			if !c.nodes["n1"].LeaseValid() {
				lapsed <- struct{}{}

				return
			}
		}
	}()

	// The standby and then the leader lose power, and return.
	for i, name := range []string{"n2", "n3"} {
		c.network.isolate(name, true)
		c.nodes[name].stop()
		c.await("n1", "misses "+name, func(s resources.AuthorityStatusSpec) bool { return s.Members[0].Alive && !s.Members[i+1].Alive })

		c.network.isolate(name, false)
		c.start(up, name)
		c.await("n1", name+" votes again", func(s resources.AuthorityStatusSpec) bool { return s.Members[i+1].Voting })
		c.awaitLeader("n1", "n3")
	}

	require.Empty(t, lapsed)
}
