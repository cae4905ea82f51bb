package authority

import (
	"time"

	"antler/services/authority/fsm"
	"antler/services/authority/lease"
)

// firstSeen has the times at which the leader first saw changes of the state.
type firstSeen struct {
	state                   fsm.State
	epoch, released, target time.Time
	failed                  map[string]time.Time
}

// decide returns the next action, and the time until the next decision. For a grant, it closes the current epoch
// before it releases the lock, so no renewal is answered after the decision.
func (l *leadership) decide(c Config) (lease.Action, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := l.now()
	state, _ := l.raftNode.FSM.Read()
	s := l.inputLocked(c, now, state)

	// A leader that has stalled could not answer the holder meanwhile, and gives it the time for one renewal.
	if now.Sub(l.decidedAt) > s.Timing.RenewInterval+s.Timing.RenewTimeout {
		l.graceUntil = now.Add(s.Timing.RenewTimeout)
	}

	if state.Holder != "" && s.GrantAt.Before(l.graceUntil) {
		s.GrantAt = l.graceUntil
	}

	action := lease.Decide(s)
	l.reason, l.decidedAt = action.Reason, now

	switch action.Kind {
	case lease.ActGrant:
		l.lease.Close(state.Epoch)
	case lease.ActTransfer:
		l.lastTransfer = now
		l.transfers++
	}

	next := s.Timing.RenewInterval
	if wait := s.GrantAt.Sub(now); wait > 0 {
		next = min(next, wait)
	}

	return action, next
}

// inputLocked returns what the leader's decisions depend on. It is valid while the caller holds l.mu.
func (l *leadership) inputLocked(c Config, now time.Time, state fsm.State) lease.Input {
	l.trackChanges(now, state)

	return lease.Input{
		Now: now, Self: c.Self, Timing: l.timing.WithProfile(state.Profile), Members: l.members(c.Members), AwaitRestore: c.AwaitRestore,
		Lossy: c.Lossy, State: state, Nodes: l.nodes,
		GrantAt: l.lease.GrantAt(state), Renewed: l.lease.Renewed(), MaySettle: l.lease.MaySettle(now, state),
		LeaderSince: l.since, LastTransfer: l.lastTransfer, Transfers: l.transfers,
		EpochSince: l.seen.epoch, ReleasedSince: l.seen.released, TargetSince: l.seen.target, FailedAt: l.seen.failed,
	}
}

// members returns the configured members. A member counts as a voter only if Raft's configuration agrees.
func (l *leadership) members(configured []Member) []lease.Member {
	members := make([]lease.Member, 0, len(configured))

	for _, m := range configured {
		members = append(members, lease.Member{Name: m.Name, Voter: m.Voter && l.isVoter(m.Name), Replica: m.Replica})
	}

	return members
}

// trackChanges records when changes of the state were first seen.
func (l *leadership) trackChanges(now time.Time, state fsm.State) {
	prev := l.seen.state
	l.seen.state = state
	l.lease.Begin(now, state.Epoch)

	if state.Epoch != prev.Epoch {
		l.seen.epoch, l.transfers = now, 0
	}

	if state.Holder == "" && prev.Holder != "" {
		l.seen.released = now
	}

	if state.Target != prev.Target {
		l.seen.target = now
	}

	for n, g := range state.GiveUps {
		if prev.GiveUps[n] != g && g.Failed {
			l.seen.failed[n] = now
		} else if _, ok := l.seen.failed[n]; !ok {
			l.seen.failed[n] = l.since
		}
	}
}
