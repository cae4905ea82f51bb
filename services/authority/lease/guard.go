package lease

import (
	"time"

	"antler/services/authority/fsm"
)

// guards is what the leader has to record of the nodes' guards; false if nothing.
func (s Situation) guards() (Action, bool) {
	for _, m := range s.Members {
		g, recorded := s.Record.Guards[m.Name]
		offer := fsm.Guard(s.Nodes[m.Name].Report.Guard)

		switch {
		case !s.alive(m.Name):
			if recorded && s.surelyReset(m.Name, g) {
				return Action{Kind: ActDead, Node: m.Name, Guard: g}, true
			}
		case offer.Boot == "" || g.Dead && g.Boot == offer.Boot:
			// It knows of no guards, or is about to be reset.
		case offer.TTLMS == 0 && recorded,
			offer.TTLMS > 0 && (g.Boot != offer.Boot || g.TTLMS != offer.TTLMS) && s.votersKnowGuards():
			return Action{Kind: ActGuard, Node: m.Name, Guard: offer}, true
		}
	}

	return Action{}, false
}

// surelyReset reports whether the node's guard has run out, and the watchdog
// behind it. What a node said last in this term must not be from another boot, or
// that it gives no such word.
func (s Situation) surelyReset(node string, g fsm.Guard) bool {
	last := s.Nodes[node]
	if g.Dead || !last.LastSeen.IsZero() && (last.Report.Guard.Boot != g.Boot || last.Report.Guard.TTLMS == 0) {
		return false
	}

	return !s.Now.Before(latest(last.LastSeen, s.LedSince).Add(g.TTL() + s.Timing.DeadWait))
}

// votersKnowGuards keeps the record the same on all voters: one that knows of no
// guards would reject the command that the others apply.
func (s Situation) votersKnowGuards() bool {
	if len(s.Record.Guards) > 0 {
		return true
	}

	for _, m := range s.Members {
		if m.Voter && s.Nodes[m.Name].Report.Guard.Boot == "" {
			return false
		}
	}

	return true
}

// GuardTTL is for how long an answer keeps this node from being reset: the
// shorter one of what it offers and what is in the record for this boot. 0 is
// that it isn't bound.
func GuardTTL(offer time.Duration, recorded fsm.Guard, boot string) time.Duration {
	switch {
	case recorded.Boot != boot || recorded.TTLMS == 0:
		return offer
	case offer == 0:
		return recorded.TTL()
	}

	return min(offer, recorded.TTL())
}
