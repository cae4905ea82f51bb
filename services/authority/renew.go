package authority

import (
	"cmp"
	"context"
	"reflect"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/lease"
	"antler/services/timing"
)

// renewLoop sends lease renewals to the leader until ctx is done. Every node sends them, because they carry its
// report.
func (a *Authority) renewLoop(ctx context.Context) error {
	stream := &renewalStream{authority: a}
	defer stream.close()

	for attempt := 0; ; attempt++ {
		start := a.config.Now()
		a.renew(ctx, stream, attempt)

		timer := time.NewTimer(a.renewInterval() - a.config.Now().Sub(start))

		select {
		case <-ctx.Done():
			timer.Stop()

			return nil
		case <-timer.C:
		case <-a.renewNow:
			timer.Stop()
		}
	}
}

// renewInterval returns the time between renewals. A node without a lease to extend only needs to show that it is
// alive; a changed report is sent immediately anyway.
func (a *Authority) renewInterval() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.holdsLocked() || a.leader == "" {
		return a.timesLocked().RenewInterval
	}

	return a.timesLocked().ReportInterval
}

// renew sends one renewal and processes the answer. If no leader is known, it asks the members in turn, selected by
// attempt.
func (a *Authority) renew(ctx context.Context, stream *renewalStream, attempt int) {
	to := a.knownLeader()
	if to == "" {
		to = a.config.Members[attempt%len(a.config.Members)].Name
	}

	a.beginGuard()
	a.config.OnRenewal()

	// Read the send time before building the request: the lease and the Raft term in it count from this time. See
	// confirmLeadership.
	sent := a.config.Now()
	request := a.newRenewRequest(to)

	answer, err := stream.send(ctx, to, request)
	if err != nil {
		a.forgetLeader(to)

		return
	}

	a.observeLeader(to, answer)
	a.handleRenewResponse(to, request.GetEpoch(), sent, answer)
	a.compareClocks(sent, answer)

	if answer.GetLeader() == to {
		a.extendGuard(sent)
	}

	if answer.GetRenewed() {
		a.saveLease()
	}
}

// observeLeader passes the leader's answer to the local Raft as a heartbeat.
func (a *Authority) observeLeader(leader string, answer *antlerv1.RenewResponse) {
	a.mu.Lock()
	raftNode := a.raftNode
	a.mu.Unlock()

	if raftNode != nil && answer.GetTerm() != 0 && answer.GetLeader() == leader {
		raftNode.ObserveLeader(leader, answer.GetTerm())
	}
}

// newRenewRequest builds this node's next renewal.
func (a *Authority) newRenewRequest(to string) *antlerv1.RenewRequest {
	a.mu.Lock()
	defer a.mu.Unlock()

	t, now := a.timesLocked(), a.config.Now()

	report := a.report
	report.Guard, report.Unheard = a.offeredGuardLocked(), a.deposedLeader

	report.ClockAhead = a.clockAhead
	report.NotVoting, report.Unstable, report.Profiles = a.whyNotVotingLocked(), a.stability.Unstable(t, now), timing.ProfileNames()

	request := &antlerv1.RenewRequest{
		Run: a.identity.Run, Report: reportToWire(report), Time: timestamppb.New(a.config.WallClock()), AfterOutage: a.stability.InOutage(t, now),
	}
	if a.holdsLocked() {
		request.Epoch = a.state.Epoch
	}

	if a.raftNode != nil && a.raftNode.Leader() == to {
		request.Term = a.raftNode.Raft.CurrentTerm()
	}

	return request
}

// whyNotVotingLocked returns why this node is a configured voter but does not vote, or "". The caller holds a.mu.
func (a *Authority) whyNotVotingLocked() string {
	switch {
	case a.voteError != nil:
		return a.voteError.Error()
	case a.self.Voter && a.raftNode == nil:
		return "it has not joined the quorum yet"
	default:
		return ""
	}
}

// holdsLocked reports whether this node holds the current epoch and has not released it. The caller holds a.mu.
func (a *Authority) holdsLocked() bool {
	return a.state.Epoch > 0 && a.state.Holder == a.config.Self && !a.lease.Abandoned(a.state.Epoch)
}

// knownLeader returns the leader according to the local Raft, or else according to the last answer to a renewal.
func (a *Authority) knownLeader() string {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.raftNode != nil {
		if leader := a.raftNode.Leader(); leader != "" {
			return leader
		}
	}

	return a.leader
}

// forgetLeader forgets a leader that did not answer, so that the other members are asked for the current one.
func (a *Authority) forgetLeader(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.leader == name {
		a.leader = ""
		a.notifyLocked()
	}
}

// handleRenewResponse processes the answer to a renewal that was sent at the given time.
func (a *Authority) handleRenewResponse(from string, epoch uint64, sent time.Time, answer *antlerv1.RenewResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if answer.GetLeader() != from {
		if a.leader = answer.GetLeader(); a.leader != "" {
			a.requestRenewal()
		}

		return
	}

	now := a.config.Now()
	mayServe := func() bool { return a.holdsLocked() && a.lease.Valid(now, a.state.Epoch) }
	// Most answers only extend the lease and the contact with the quorum. That needs no notification, because Status
	// returns the time of their expiry.
	served, changed := mayServe(), a.leader != from || a.reason != answer.GetReason() || !now.Before(a.quorumUntilLocked())

	if answer.GetRenewed() {
		a.lease.Extend(cmp.Or(answer.GetLeaseTtl().AsDuration(), a.config.Timing.LeaseTTL), epoch, sent)
	}

	a.stability.Answered(a.timesLocked(), now)

	a.leader, a.reason, a.lastContact = from, answer.GetReason(), sent

	for _, m := range answer.GetMembers() {
		changed = a.updateMemberLocked(m, now) || changed
	}

	a.adoptStateLocked(recordFromWire(answer.GetRecord()), answer.GetIndex())

	if changed || mayServe() != served {
		a.notifyLocked()
	}
}

// updateMemberLocked adopts the leader's view of a node, and reports whether it has changed. The caller holds a.mu.
func (a *Authority) updateMemberLocked(m *antlerv1.MemberView, now time.Time) (changed bool) {
	name := m.GetName()
	changed = a.alive[name] != m.GetAlive()
	a.alive[name] = m.GetAlive()

	if m.GetAge() == nil {
		return changed
	}

	view := lease.NodeView{LastSeen: now.Add(-m.GetAge().AsDuration()), Report: reportFromWire(m.GetReport())}
	prev, known := a.nodes[name]
	a.nodes[name] = view

	return changed || !known || !reflect.DeepEqual(prev.Report, view.Report)
}

// compareClocks computes the offset of this node's wall clock from the active node's. The leader read that clock
// between the send time of the renewal and now.
func (a *Authority) compareClocks(sent time.Time, answer *antlerv1.RenewResponse) {
	ahead, serving := time.Duration(0), answer.GetRecord().GetHolder()

	if at := answer.GetTime(); at != nil && serving != a.config.Self {
		a.config.OnActiveClock(serving, at.AsTime())

		// Use the current wall clock, which OnActiveClock may just have set.
		now := a.config.Now()
		ahead = now.Add(-now.Sub(sent) / 2).Round(0).Sub(at.AsTime()).Round(time.Second)
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	a.clockAhead = ahead
}

// saveLease saves the lease expiry for mfsmaster and the next run of antlerd, extended by the hold that this run has requested.
func (a *Authority) saveLease() {
	a.leaseStoreMu.Lock()
	defer a.leaseStoreMu.Unlock()

	a.mu.Lock()
	epoch, until := a.lease.Epoch(), a.lease.Until()
	a.mu.Unlock()

	// Save without a.mu, so that the write cannot delay the reporting of the lease's expiry.
	err := a.config.LeaseStore.SaveLease(epoch, until.Add(a.requestedHold))
	if err != nil && !a.leaseSaveFailed {
		a.config.Logger.Warn("cannot save the lease expiry; mfsmaster will pause", zap.Error(err))
	}

	a.leaseSaveFailed = err != nil
}
