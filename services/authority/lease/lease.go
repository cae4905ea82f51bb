package lease

import (
	"time"

	"antler/services/authority/fsm"
	"antler/services/timing"
)

// Safety argument for the lease. All times come from monotonic clocks, and each is compared only with other times of
// the same node. The clocks must run at the same rate to within ClockMargin; they need not agree.
//
// A lease on (node, epoch) comes from an answered renewal:
//
//	holder            leader (of one term)
//	sends at s  --->  receives
//	                  confirms its leadership with a quorum (confirm.go in package authority)
//	                  checks that the state has (node, epoch), and answers at a
//	valid until  <--
//	s + LeaseTTL
//
// So s is before a. Suppose that the leader of term g grants the next epoch to another node. That node gets its first
// lease after the grant was decided. There are three cases:
//
//   - g is the same term. The leader decided at least GrantWait after a, and answers no renewal of the old epoch after
//     the decision (Close). The old lease expired at least AddressDeadline before the decision.
//   - g is a later term. Each node of the quorum that confirmed the old leader did so after s; the holder did so
//     through the term in its renewal. One of them is also in the quorum that elected the new leader, and voted later.
//     So the new leader was elected after s, and it waits GrantWait from its election. This is why a new leader waits
//     although it has seen no renewal: its predecessor may just have answered one.
//   - g is an earlier term. A leader answers renewals only after it has applied every entry from before its term (Raft
//     barrier). By then, either the grant is in its state and it would not have answered, or the grant will never be
//     committed.
//
// LeaseTTL and GrantWait depend on the timing profile. The leader takes LeaseTTL from the state that it checks for the
// renewal, and sends it with the answer. A leader that grants later has applied at least that state, so it has either
// the same profile, or a change of profile. While a change is pending, it waits as long as any profile requires. A
// leader completes the change only after it has seen it pending for that long (MaySettle). Every lease under an earlier
// profile was requested before that leader saw the change, or before it was elected, and has therefore expired.
//
// A release is faster. The holder first invalidates its lease permanently (Abandon) and then proposes the release, so
// the leader need not wait. The leader skips the wait only if the release comes from the run of antlerd that renewed
// last, because a release that was delayed past a restart implies nothing about the new run's leases. Run numbers are
// persisted, so a delayed renewal cannot be mistaken for one from a new run.

// LeaderLease is one Raft term's view of the holder's lease. The leader creates a new one at each election. It is not
// safe for concurrent use.
type LeaderLease struct {
	// timing is the node's own table, without a profile.
	timing timing.Timing
	// change is the pending change of the timing profile, and changeSeen is when this leader first saw it.
	change     string
	changeSeen time.Time
	// lastRenewal is when the last renewal of epoch was answered. Before the first, it is the time of the election or
	// of the grant.
	lastRenewal time.Time
	epoch       uint64
	run         uint64
	// pendingGrants counts the proposed grants of the next epoch that may still be applied. While it is positive, no
	// renewal of epoch is answered.
	pendingGrants int
	// closed is true once the holder is releasing the epoch. No further renewal is answered.
	closed bool
	// released is true if the run of antlerd that renewed last has abandoned its lease.
	released bool
}

// NewLeaderLease returns a LeaderLease that counts from electedAt, which must not be earlier than the election.
func NewLeaderLease(timing timing.Timing, electedAt time.Time, epoch uint64) *LeaderLease {
	return &LeaderLease{timing: timing, lastRenewal: electedAt, epoch: epoch}
}

// Renew reports whether a lease renewal may be answered, and if so records it. The caller must have confirmed its
// leadership since the renewal arrived, and checked that epoch is current and held by the sender.
func (l *LeaderLease) Renew(now time.Time, epoch, run uint64) bool {
	l.Begin(now, epoch)

	if epoch != l.epoch || run < l.run || l.closed || l.pendingGrants > 0 {
		return false
	}

	l.lastRenewal, l.run = now, run

	return true
}

// Begin starts tracking epoch if it is new. The holder has as long for its first renewal as for any other.
func (l *LeaderLease) Begin(now time.Time, epoch uint64) {
	if epoch > l.epoch {
		*l = LeaderLease{timing: l.timing, change: l.change, changeSeen: l.changeSeen, lastRenewal: now, epoch: epoch}
	}
}

// Release records that the holder is releasing the epoch. Call it before proposing the release. It returns false if
// the release must not be proposed: it is for another epoch, or a later run of antlerd may have a lease.
func (l *LeaderLease) Release(epoch, run uint64) bool {
	if epoch != l.epoch || run < l.run {
		return false
	}

	l.closed = true
	l.released = run == l.run

	return true
}

// MayGrant reports whether every lease has expired or been released. s is the last applied state.
func (l *LeaderLease) MayGrant(now time.Time, s fsm.State) bool {
	return l.GrantAt(s).Compare(now) <= 0
}

// GrantAt returns the earliest time at which MayGrant is true.
func (l *LeaderLease) GrantAt(s fsm.State) time.Time {
	neverGranted := s.Epoch == 0
	released := s.Holder == "" && s.Epoch == l.epoch && l.released

	if neverGranted || released {
		return time.Time{}
	}

	return l.lastRenewal.Add(GrantWait(l.timing, s) + s.HoldFor())
}

// GrantWait returns the time that outlasts every lease that may be valid in the state. own is the node's own table.
func GrantWait(own timing.Timing, s fsm.State) time.Duration {
	if s.ProfileChange != "" {
		return own.LongestGrantWait()
	}

	return own.WithProfile(s.Profile).GrantWait
}

// MaySettle reports whether a change of the timing profile is pending, and every lease from before it has expired. s
// is the last applied state. The time counts from the first call that sees the change.
func (l *LeaderLease) MaySettle(now time.Time, s fsm.State) bool {
	if s.ProfileChange != l.change {
		l.change, l.changeSeen = s.ProfileChange, now
	}

	return l.change != "" && now.Sub(l.changeSeen) >= GrantWait(l.timing, s)+s.HoldFor()
}

// Renewed reports whether this leader has answered a renewal of the current epoch.
func (l *LeaderLease) Renewed() bool { return l.run != 0 }

// Close blocks renewals of the epoch, because a grant of the next one is about to be proposed. Call Reopen only if
// that proposal definitely failed: the epoch must stay closed while the outcome is unknown.
func (l *LeaderLease) Close(epoch uint64) {
	if epoch == l.epoch {
		l.pendingGrants++
	}
}

// Reopen undoes one Close of the epoch.
func (l *LeaderLease) Reopen(epoch uint64) {
	if epoch == l.epoch && l.pendingGrants > 0 {
		l.pendingGrants--
	}
}

// LastRenewal returns the time from which the grant wait is counted.
func (l *LeaderLease) LastRenewal() time.Time { return l.lastRenewal }

// Sequence generates the sequence numbers of one run of antlerd. They increase, and exceed those of every earlier run.
// It is not safe for concurrent use.
type Sequence struct {
	run  uint64
	last uint32
}

// NewSequence returns the Sequence of a run. run must be greater than that of every earlier run.
func NewSequence(run uint64) *Sequence { return &Sequence{run: run} }

// Next returns the next number.
func (s *Sequence) Next() uint64 {
	s.last++

	return s.run<<32 | uint64(s.last)
}

// HolderLease is a node's view of its own lease. The zero value has no valid lease. It is not safe for concurrent use.
type HolderLease struct {
	epoch uint64
	until time.Time
	// abandoned is the last epoch that this node has released.
	abandoned uint64
}

// Extend extends the lease after the leader has answered the renewal of epoch that was sent at sentAt. Answers may be
// late, duplicated or reordered.
func (h *HolderLease) Extend(ttl time.Duration, epoch uint64, sentAt time.Time) {
	if epoch < h.epoch || epoch <= h.abandoned {
		return
	}

	if until := sentAt.Add(ttl); epoch > h.epoch || until.After(h.until) {
		h.epoch, h.until = epoch, until
	}
}

// ObserveEpoch invalidates the lease if the replicated state is in a later epoch.
func (h *HolderLease) ObserveEpoch(epoch uint64) {
	if epoch > h.epoch {
		h.until = time.Time{}
	}
}

// Abandon invalidates the lease of the epoch permanently. No later answer restores it.
func (h *HolderLease) Abandon(epoch uint64) {
	h.abandoned = max(h.abandoned, epoch)
}

// Abandoned reports whether this run of antlerd has abandoned the epoch.
func (h *HolderLease) Abandoned(epoch uint64) bool { return epoch <= h.abandoned }

// Valid reports whether this node may serve in epoch now.
func (h *HolderLease) Valid(now time.Time, epoch uint64) bool {
	return epoch == h.epoch && epoch > h.abandoned && now.Before(h.until)
}

// Paused reports whether the lease of epoch has expired less than MaxPause ago, so that a renewal may still resume it.
func (h *HolderLease) Paused(timing timing.Timing, now time.Time, epoch uint64) bool {
	return !h.Valid(now, epoch) && h.Valid(now.Add(-timing.MaxPause()), epoch)
}

// Epoch returns the epoch of the last lease.
func (h *HolderLease) Epoch() uint64 { return h.epoch }

// Until returns the expiry of the lease, which may be in the past, or the zero time if there is no lease.
func (h *HolderLease) Until() time.Time {
	if h.epoch <= h.abandoned {
		return time.Time{}
	}

	return h.until
}
