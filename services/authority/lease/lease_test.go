package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
	"antler/services/authority/lease"
	"antler/services/timing"
)

var start = time.Unix(1000, 0)

// held returns a state in which n1 holds epoch 1.
func held(t *testing.T) fsm.State { return formed(t) }

func TestGrantWaitCountsFromElection(t *testing.T) {
	timing := timing.Default()
	l := lease.NewLeaderLease(timing, start, 1)

	require.False(t, l.MayGrant(start.Add(timing.GrantWait-1), held(t)))
	require.True(t, l.MayGrant(start.Add(timing.GrantWait), held(t)))
}

func TestGrantWaitCountsFromLastRenewal(t *testing.T) {
	timing := timing.Default()
	l := lease.NewLeaderLease(timing, start, 1)
	renewed := start.Add(time.Hour)

	require.True(t, l.Renew(renewed, 1, 1))
	require.False(t, l.MayGrant(renewed.Add(timing.GrantWait-1), held(t)))
	require.True(t, l.MayGrant(renewed.Add(timing.GrantWait), held(t)))
}

func TestHoldExtendsGrantWait(t *testing.T) {
	timing := timing.Default()
	l := lease.NewLeaderLease(timing, start, 1)
	s := apply(t, held(t), fsm.Command{Kind: fsm.KindHold, Epoch: 1, Node: "n1", HoldMS: 15_000, Seq: 1})

	require.Equal(t, start.Add(timing.GrantWait+15*time.Second), l.GrantAt(s))
}

func TestCloseBlocksRenewals(t *testing.T) {
	l := lease.NewLeaderLease(timing.Default(), start, 1)
	l.Close(1)
	require.False(t, l.Renew(start, 1, 1))

	l.Close(1) // a second grant, forced by the operator
	l.Reopen(1)
	require.False(t, l.Renew(start, 1, 1), "one of the two grants may still be applied")

	l.Reopen(1)
	require.True(t, l.Renew(start, 1, 1))
}

func TestReleaseByRenewingRunSkipsGrantWait(t *testing.T) {
	released := apply(t, held(t), fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1"})
	l := lease.NewLeaderLease(timing.Default(), start, 1)

	require.True(t, l.Renew(start, 1, 7))
	require.True(t, l.Release(1, 7))
	require.False(t, l.Renew(start, 1, 7), "renewed after its release")
	require.False(t, l.MayGrant(start, held(t)), "before the release is committed")
	require.True(t, l.MayGrant(start, released))
}

func TestReleaseByAnotherRun(t *testing.T) {
	released := apply(t, held(t), fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1"})
	l := lease.NewLeaderLease(timing.Default(), start, 1)

	require.True(t, l.Renew(start, 1, 7))
	require.False(t, l.Renew(start, 1, 6), "delayed renewal of an earlier run")
	require.False(t, l.Release(1, 6), "delayed release of an earlier run")
	require.True(t, l.Release(1, 8), "a run that never renewed")
	require.False(t, l.MayGrant(start, released), "but the leases of run 7 may still be valid")
}

func TestHolderLeaseCountsFromSendTime(t *testing.T) {
	timing := timing.Default()

	var l lease.HolderLease

	require.False(t, l.Valid(start, 0))
	require.False(t, l.Valid(start, 1))

	l.Extend(timing.LeaseTTL, 1, start)
	l.Extend(timing.LeaseTTL, 1, start.Add(-time.Second)) // a late answer to an earlier renewal

	require.True(t, l.Valid(start.Add(timing.LeaseTTL-1), 1))
	require.False(t, l.Valid(start.Add(timing.LeaseTTL), 1))
	require.False(t, l.Valid(start, 2))

	l.ObserveEpoch(2)
	require.False(t, l.Valid(start, 1))
}

func TestAbandonedEpochCannotBeExtended(t *testing.T) {
	timing := timing.Default()

	var l lease.HolderLease

	l.Extend(timing.LeaseTTL, 1, start)
	l.Abandon(1)
	l.Extend(timing.LeaseTTL, 1, start)
	require.False(t, l.Valid(start, 1))

	l.Extend(timing.LeaseTTL, 2, start)
	require.True(t, l.Valid(start, 2))
}

func TestPauseEndsWhenAnotherGrantIsPossible(t *testing.T) {
	table, sent := timing.Default(), time.Now()
	expiry, grant := sent.Add(table.LeaseTTL), sent.Add(table.GrantWait)

	var h lease.HolderLease

	require.False(t, h.Paused(table, sent, 1), "there was no lease")

	h.Extend(table.LeaseTTL, 1, sent)
	require.False(t, h.Paused(table, expiry.Add(-1), 1))
	require.True(t, h.Paused(table, expiry, 1))
	require.True(t, h.Paused(table, grant.Add(-1), 1))
	require.False(t, h.Paused(table, grant, 1))
	require.False(t, h.Paused(table, expiry, 2))

	renewed, superseded, abandoned := h, h, h
	renewed.Extend(table.LeaseTTL, 1, expiry)
	superseded.ObserveEpoch(2)
	abandoned.Abandon(1)

	require.True(t, renewed.Valid(grant, 1))

	for _, other := range []lease.HolderLease{renewed, superseded, abandoned} {
		require.False(t, other.Paused(table, expiry, 1))
	}
}

func TestGrantWaitCoversEarlierProfile(t *testing.T) {
	table := timing.Default().ForSharedLog()
	slow, fast := table.WithProfile(timing.ProfileSlow), table.WithProfile(timing.ProfileFast)
	changed := formed(t, setProfile(timing.ProfileSlow, "a"), setProfile(timing.ProfileFast, "b"))

	l := lease.NewLeaderLease(table, start, 1)
	require.Equal(t, start.Add(slow.GrantWait), l.GrantAt(changed))
	require.False(t, l.MaySettle(start, changed))
	require.False(t, l.MaySettle(start.Add(slow.GrantWait-1), changed))
	require.True(t, l.MaySettle(start.Add(slow.GrantWait), changed))

	again := apply(t, changed, setProfile(timing.ProfileStandard, "c"))
	require.False(t, l.MaySettle(start.Add(slow.GrantWait), again), "another change starts the wait again")

	settled := apply(t, changed, fsm.Command{Kind: fsm.KindSettleProfile, Change: "b"})
	require.Equal(t, start.Add(fast.GrantWait), l.GrantAt(settled))
	require.False(t, l.MaySettle(start.Add(time.Hour), settled))
}

func setProfile(name, change string) fsm.Command {
	return fsm.Command{Kind: fsm.KindSetProfile, Profile: name, Change: change, Who: "ann", Why: "test"}
}
