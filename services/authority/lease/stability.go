package lease

import (
	"slices"
	"time"

	"antler/api/resources"
	"antler/services/timing"
)

// A holder whose link keeps failing for less than GrantWait would keep its epoch, and serve only between the outages.
// So the leader stops renewing its lease if a stable node can take over. That is always safe: to the holder it is the
// same as a longer outage.

// Stability is a node's record of its outages. Each node keeps its own, so that it outlasts a change of leader. It is
// not safe for concurrent use.
type Stability struct {
	lastAnswer, outageEnd time.Time
	// repeated is true if the last outage began soon after the one before.
	repeated bool
}

// Answered records an answer from a leader.
func (s *Stability) Answered(t timing.Timing, now time.Time) {
	if s.InOutage(t, now) {
		s.repeated = !s.outageEnd.IsZero() && s.lastAnswer.Sub(s.outageEnd) < t.StableAfter
		s.outageEnd = now
	}

	s.lastAnswer = now
}

// InOutage reports whether the last answer is more than OutageMin old. The time before the first is no outage.
func (s *Stability) InOutage(t timing.Timing, now time.Time) bool {
	return !s.lastAnswer.IsZero() && now.Sub(s.lastAnswer) > t.OutageMin
}

// Unstable reports whether the node has had repeated outages, including the current one, and has not been stable since.
func (s *Stability) Unstable(t timing.Timing, now time.Time) bool {
	ended := *s
	ended.Answered(t, now)

	return ended.repeated && now.Sub(ended.outageEnd) < t.StableAfter
}

// Heard is what the leader learns from one renewal.
type Heard struct {
	Report resources.Report
	Clock  time.Time
	// Follows is true if the node's Raft follows this leader. AfterOutage is true if the node reports an outage, which
	// may have begun under an earlier leader.
	Follows, AfterOutage bool
}

// Updated returns the view after a renewal.
func (n NodeView) Updated(t timing.Timing, now time.Time, h Heard) NodeView {
	if h.AfterOutage || n.inOutage(t, now) {
		n.ReturnedAt, n.FollowsSince = now, time.Time{}
	}

	if !h.Follows {
		n.FollowsSince = time.Time{}
	} else if n.FollowsSince.IsZero() {
		n.FollowsSince = now
	}

	n.LastSeen, n.Report, n.Clock = now, h.Report, h.Clock

	return n
}

// reportsStability reports whether the node's release tracks outages. It came together with the timing profiles.
func (n NodeView) reportsStability() bool { return len(n.Report.Profiles) > 0 }

func (n NodeView) inOutage(t timing.Timing, now time.Time) bool {
	return !n.LastSeen.IsZero() && now.Sub(n.LastSeen) > t.OutageMin
}

// Evicts reports whether the leader refuses to renew the holder's lease. It does so after repeated outages. If an
// outage has frozen the holder's replica, one is enough: the holder would outdate its peer, and no failover would be
// possible until a resync completes between two outages.
func (s Input) Evicts() bool {
	holder := s.Nodes[s.State.Holder]
	recent := !holder.ReturnedAt.Before(s.EpochSince) && s.Now.Sub(holder.ReturnedAt) < s.Timing.StableAfter/2

	// A master that is still loading may cause outages itself, and would start again on the next node.
	unstable := holder.Report.Unstable && holder.Report.Master.Phase == string(resources.MasterPhaseServing)

	return recent && (unstable || holder.Report.Replica.Suspended != "") && s.hasStableSuccessor()
}

// DefersOutdate reports whether the holder must wait to outdate its peer: it is being evicted, or its report on an
// outage may not have arrived yet.
func (s Input) DefersOutdate() bool {
	holder := s.Nodes[s.State.Holder]
	returning := holder.inOutage(s.Timing, s.Now) || s.Now.Sub(holder.ReturnedAt) < s.Timing.RenewTimeout

	return returning && s.hasStableSuccessor() || s.Evicts()
}

// hasStableSuccessor reports whether a node that has had no recent outage can be granted the next epoch. An outage
// that all nodes share says nothing about the holder, and a node of the first release does not report its outages.
func (s Input) hasStableSuccessor() bool {
	// An eviction would lose the changes that are not flushed, or leave clients waiting for the end of the hold.
	if s.Lossy || s.State.HoldMS > 0 {
		return false
	}

	return slices.ContainsFunc(s.candidates(), func(n string) bool {
		view := s.Nodes[n]

		return s.whyIneligible(n) == "" && view.reportsStability() && !view.Report.Unstable && !view.inOutage(s.Timing, s.Now) && s.Now.Sub(view.ReturnedAt) >= s.Timing.StableAfter
	})
}
