package fsm

import "time"

// Safety argument for declaring a node dead. A node's pods can write to their volumes for as long as it runs, even if
// it is unreachable. Unreachability alone is therefore not enough:
//
//  1. A node guarantees to self-fence (Guard) before anything is concluded from its silence. Unless a leader answers
//     it, the node resets TTL after it sent the last renewal that was answered. The guard is bound to the boot: only a
//     reset or a change of the replicated state ends it, and the next run of antlerd honors it (authority.GuardStore).
//     If antlerd fails to reset the node, the watchdog does.
//  2. The leader confirms its leadership with a quorum before it answers such a renewal, as it does for the holder. So
//     a former leader gives no answer once the next leader has started counting.
//  3. The leader counts from its last contact with the node, or from its own election, both of which are later than
//     the time from which the node counts. It waits for the recorded TTL, plus DeadWait for the watchdog. The node
//     uses the shorter of the TTL that it offers and the recorded TTL (lease.GuardTTL).
//  4. Dead is recorded for one boot. A node that finds its current boot recorded as dead was paused past its own
//     reset, and resets immediately.

// MaxGuard is the longest guard TTL that the state machine accepts. All voters must agree on it.
const MaxGuard = time.Hour

// Guard is a node's guarantee to self-fence (reset) when it loses contact with the quorum.
type Guard struct {
	// Boot is the boot ID that the guard applies to.
	Boot string `json:"boot"`
	// TTLMS is the time without an answer from a leader after which the node resets, in milliseconds. 0 means no
	// guard.
	TTLMS int64 `json:"ttlMS"`
	// Dead is true if the node was unreachable for so long that it must have been reset or powered off. It is cleared
	// when the node reports from another boot.
	Dead bool `json:"dead,omitempty"`
}

// TTL returns TTLMS as a duration.
func (g Guard) TTL() time.Duration { return time.Duration(g.TTLMS) * time.Millisecond }

// guard records a node's guard, or removes it if the TTL is 0.
func (s *State) guard(c Command) error {
	if c.Node == "" || c.Boot == "" || c.TTLMS < 0 || c.TTLMS > MaxGuard.Milliseconds() {
		return Reject(ErrMalformed, "record guard of %q in boot %q for %d ms: a node, a boot ID and a TTL between 0 and %s are required", c.Node, c.Boot, c.TTLMS, MaxGuard)
	}

	if g := s.Guards[c.Node]; g.Dead && g.Boot == c.Boot {
		return Reject(ErrDead, "record guard of %s: its current boot is recorded as dead: reset the node", c.Node)
	}

	if c.TTLMS == 0 {
		delete(s.Guards, c.Node)

		return nil
	}

	s.Guards = with(s.Guards, c.Node, Guard{Boot: c.Boot, TTLMS: c.TTLMS})

	return nil
}

// dead records that a node's boot has ended.
func (s *State) dead(c Command) error {
	g, guarded := s.Guards[c.Node]
	if !guarded || g.Boot != c.Boot || g.TTLMS != c.TTLMS {
		return Reject(ErrStaleObservation, "declare %s dead: the recorded guard differs from the one that the decision was based on", c.Node)
	}

	g.Dead = true
	s.Guards = with(s.Guards, c.Node, g)

	return nil
}

// IsDead reports whether the quorum has recorded that the node was powered off or reset, and the node has not reported
// from a new boot since.
func (s State) IsDead(node string) bool { return s.Guards[node].Dead }
