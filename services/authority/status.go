package authority

import (
	"fmt"
	"time"

	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/authority/lease"
)

// Status returns this node's current status. until is the next time at which the status changes without an event,
// because the lease, its pause or the contact with the quorum expires. It is zero if there is no such time.
func (a *Authority) Status() (s resources.AuthorityStatusSpec, until time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()

	now := a.config.Now()
	t := a.timesLocked()
	r := a.state.Clone()
	s = resources.AuthorityStatusSpec{
		Phase: resources.AuthorityPhase(r.Phase), ConsentID: r.ConsentID, ClusterID: r.ClusterID,
		Epoch: r.Epoch, Holder: r.Holder, LastHolder: r.LastHolder, Target: r.Target, Discard: r.Discard, Hold: r.HoldFor(),
		Replicas: r.Replicas, Moves: r.Moves, UpToDate: r.UpToDate, Formatted: r.Formatted(),
		MetaVersion: r.MetaVersion, MetadataID: r.MetadataID, Audit: auditStatus(r.Audit),
		GiveUps: convertMap(r.GiveUps, func(g fsm.GiveUp) resources.GiveUp { return resources.GiveUp(g) }),
		Guards:  convertMap(r.Guards, func(g fsm.Guard) resources.Guard { return resources.Guard(g) }),

		TimingProfile: r.Profile, LeaseTTL: t.LeaseTTL, GrantWait: lease.GrantWait(a.config.Timing, r),

		Self:       a.config.Self,
		IsHolder:   a.holdsLocked(),
		LeaseValid: a.holdsLocked() && a.lease.Valid(now, r.Epoch),
		Paused:     a.holdsLocked() && a.lease.Paused(t, now, r.Epoch),
		Leaving:    a.report.Leaving,
		Starting:   a.mayInheritLocked() && now.Before(a.inheritedUntil),

		Leader:     a.leader,
		HaveQuorum: !a.lastContact.IsZero() && now.Before(a.quorumUntilLocked()),
		Voting:     a.raftNode != nil,
		Reason:     a.reason,
	}

	// Until a leader has answered, the local state may predate a move of this node's replica.
	if !a.lastContact.IsZero() {
		s.OwnConsent = r.ConsentFor(a.config.Self)
		s.Away = r.ConsentID != "" && s.OwnConsent == ""
	}

	expiries := []time.Time{a.quorumUntilLocked(), a.inheritedUntil}

	if s.IsHolder {
		// Strip the monotonic reading: the value is for display and for YAML.
		s.LeaseUntil = a.lease.Until().Round(0)
		expiries = append(expiries, a.lease.Until(), a.lease.Until().Add(t.MaxPause()))
	}

	a.explainLocked(&s)

	for _, m := range a.config.Members {
		s.Members = append(s.Members, a.memberStatusLocked(m, s.HaveQuorum))
	}

	return s, earliestAfter(now, expiries)
}

// auditStatus converts the audit trail to the resource's type.
func auditStatus(trail []fsm.Audit) []resources.Audit {
	var out []resources.Audit
	for _, a := range trail {
		out = append(out, resources.Audit{Kind: resources.CommandKind(a.Kind), Node: a.Node, Epoch: a.Epoch, Who: a.Who, Why: a.Why, At: a.At})
	}

	return out
}

// mayInheritLocked reports whether the previous run's lease may still apply: no leader has answered yet, or this node
// is the holder and has no lease of its own yet. The caller holds a.mu.
func (a *Authority) mayInheritLocked() bool {
	return a.lastContact.IsZero() || a.holdsLocked() && a.lease.Until().IsZero()
}

// explainLocked fills in the error and the wait reason. The caller holds a.mu.
func (a *Authority) explainLocked(s *resources.AuthorityStatusSpec) {
	if a.voteError != nil {
		s.Error = a.voteError.Error()
	}

	if !s.HaveQuorum {
		s.Leader = ""
	}

	if !s.HaveQuorum && !s.Starting && s.Reason == "" {
		s.Reason = fmt.Sprintf("no quorum: %s cannot reach a Raft leader: bring back a majority of the voters, and check the network between them", a.config.Self)
	}
}

// memberStatusLocked returns the leader's last view of a node. The caller holds a.mu.
func (a *Authority) memberStatusLocked(m Member, haveQuorum bool) resources.MemberStatus {
	alive, report := haveQuorum && a.alive[m.Name], a.nodes[m.Name].Report

	return resources.MemberStatus{
		Name: m.Name, Address: m.Address, Voter: m.Voter, Roles: m.Roles, LastSeen: lastSeen(a.nodes[m.Name], alive), Alive: alive,
		Voting: m.Voter && alive && report.NotVoting == "", Unstable: report.Unstable,
	}
}

// lastSeen returns the time of the last contact with a node that is not alive, and otherwise zero. For a live node the
// value would be stale immediately, and each update would wake every watcher.
func lastSeen(n lease.NodeView, alive bool) time.Time {
	if alive {
		return time.Time{}
	}

	return n.LastSeen.Round(time.Second)
}

// Reports returns the last report of each node, by name.
func (a *Authority) Reports() map[string]resources.NodeReportSpec {
	a.mu.Lock()
	defer a.mu.Unlock()

	haveQuorum := a.config.Now().Before(a.quorumUntilLocked())
	out := map[string]resources.NodeReportSpec{}

	for name, n := range a.nodes {
		alive := haveQuorum && a.alive[name]
		out[name] = resources.NodeReportSpec{Alive: alive, LastSeen: lastSeen(n, alive), Report: n.Report}
	}

	return out
}

// earliestAfter returns the earliest of the times that is after now, or the zero time.
func earliestAfter(now time.Time, times []time.Time) time.Time {
	var first time.Time

	for _, m := range times {
		if m.After(now) && (first.IsZero() || m.Before(first)) {
			first = m
		}
	}

	return first
}
