package lease

import "slices"

// maxTransferDoublings limits the backoff of failed leadership transfers to 64 times TransferDelay.
const maxTransferDoublings = 6

// nextLeader returns the node to transfer the leadership to now, or "" if the leader should stay. No command is
// committed during a transfer, so a failed one is not repeated soon.
func (s Input) nextLeader() string {
	if s.Transfers > 0 && s.Now.Sub(s.LastTransfer) < s.Timing.TransferDelay<<min(s.Transfers, maxTransferDoublings) {
		return ""
	}

	if s.Timing.SharedLog {
		return s.leaderOnHolder()
	}

	return s.leaderOffHolder()
}

// leaderOnHolder places the leader of a shared log on the holder, where a commit takes one round trip.
//
// The leader that granted the epoch does so during the takeover, while clients wait anyway. A later leader has been
// elected in place of the holder, which may be stalling or restarting, and waits for TransferDelay.
func (s Input) leaderOnHolder() string {
	holder := s.State.Holder
	granted := s.EpochSince.After(s.LeaderSince)
	staying := s.State.Target == "" && s.State.HoldMS == 0

	if holder != s.Self && s.Renewed && staying && s.mayLead(holder) && (granted || s.followsSteadily(holder)) {
		return holder
	}

	return ""
}

// leaderOffHolder places the leader for DRBD.
//
// A witness is preferred, because the holder must reach the leader while its link to the other replica is cut. The
// holder is avoided, so that its power failure does not also cause an election. A node that the holder cannot reach is
// skipped, because the holder would depose it (campaign.go in package authority).
func (s Input) leaderOffHolder() string {
	if s.Now.Sub(latest(s.LeaderSince, s.EpochSince)) < s.Timing.TransferDelay || s.hasOutdatedReplica() {
		return ""
	}

	// The leader comes first, so that it stays unless another node is better placed.
	nodes := []string{s.Self}

	for _, m := range s.Members {
		// A leader of the first release would return the leadership to a witness at once.
		if !s.State.IsReplica(s.Self) && !s.Nodes[m.Name].reportsStability() {
			continue
		}

		if m.Name != s.Nodes[s.State.Holder].Report.Unheard && s.mayLead(m.Name) && s.followsSteadily(m.Name) {
			nodes = append(nodes, m.Name)
		}
	}

	best := SortByPreference(nodes,
		func(n string) bool { return !s.Nodes[n].Report.Unstable },
		func(n string) bool { return !s.State.IsReplica(n) },
		func(n string) bool { return n != s.State.Holder },
	)[0]

	if best == s.Self {
		return ""
	}

	return best
}

// hasOutdatedReplica reports whether a replica lacks acknowledged writes. No failover is possible then, so a better
// placed leader gains nothing. A leadership transfer between nodes that are busy with a resync could also cost the
// holder its lease.
func (s Input) hasOutdatedReplica() bool { return len(s.State.UpToDate) < len(s.State.Replicas) }

// mayLead reports whether the node could accept and keep the leadership. A voter without a usable store is alive, but
// follows no leader.
func (s Input) mayLead(n string) bool {
	view := s.Nodes[n]
	voter := slices.ContainsFunc(s.Members, func(m Member) bool { return m.Name == n && m.Voter })
	votes := voter && !view.FollowsSince.IsZero() && view.Report.NotVoting == ""

	return votes && s.alive(n) && !view.Report.Unstable && !view.Report.Leaving
}

// followsSteadily reports whether the node has followed this leader for TransferDelay. A node that has just started is
// busy, and may be about to restart again.
func (s Input) followsSteadily(n string) bool {
	return s.Now.Sub(s.Nodes[n].FollowsSince) >= s.Timing.TransferDelay
}
