package lease

import (
	"time"

	"antler/services/authority/fsm"
)

// decideGuards returns the next guard or death to record, or false if there is none. The safety argument is in
// guard.go of package fsm.
func (s Input) decideGuards() (Action, bool) {
	for _, m := range s.Members {
		g, recorded := s.State.Guards[m.Name]
		offer := fsm.Guard(s.Nodes[m.Name].Report.Guard)

		switch {
		case !s.alive(m.Name):
			if recorded && s.hasSelfFenced(m.Name, g) {
				return Action{Kind: ActDead, Node: m.Name, Guard: g}, true
			}
		case offer.Boot == "" || g.Dead && g.Boot == offer.Boot:
			// The node does not support guards, or is about to reset.
		case offer.TTLMS == 0 && recorded,
			offer.TTLMS > 0 && (g.Boot != offer.Boot || g.TTLMS != offer.TTLMS) && s.votersSupportGuards():
			return Action{Kind: ActGuard, Node: m.Name, Guard: offer}, true
		}
	}

	return Action{}, false
}

// hasSelfFenced reports whether the node's guard has expired, and the watchdog's timeout after it. It returns false if
// the node's last report in this term came from another boot, or withdrew the guard.
func (s Input) hasSelfFenced(node string, g fsm.Guard) bool {
	last := s.Nodes[node]
	if g.Dead || !last.LastSeen.IsZero() && (last.Report.Guard.Boot != g.Boot || last.Report.Guard.TTLMS == 0) {
		return false
	}

	return !s.Now.Before(latest(last.LastSeen, s.LeaderSince).Add(g.TTL() + s.Timing.DeadWait))
}

// votersSupportGuards reports whether every voter can apply a guard command. An older voter would reject the command
// that the others apply, and its state would diverge.
func (s Input) votersSupportGuards() bool {
	if len(s.State.Guards) > 0 {
		return true
	}

	for _, m := range s.Members {
		if m.Voter && s.Nodes[m.Name].Report.Guard.Boot == "" {
			return false
		}
	}

	return true
}

// GuardTTL returns the time for which a leader's answer postpones the node's self-fencing: the shorter of the offered
// TTL and the TTL recorded for this boot. It returns 0 if the node has neither.
func GuardTTL(offer time.Duration, recorded fsm.Guard, boot string) time.Duration {
	switch {
	case recorded.Boot != boot || recorded.TTLMS == 0:
		return offer
	case offer == 0:
		return recorded.TTL()
	}

	return min(offer, recorded.TTL())
}
