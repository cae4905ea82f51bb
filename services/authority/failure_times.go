package authority

import (
	"maps"
	"time"

	"antler/services/authority/fsm"
)

// noteFailuresLocked records when this node first saw each release after a failure. The caller holds a.mu, and has not
// adopted the next state yet.
func (a *Authority) noteFailuresLocked(next fsm.State) {
	for node, release := range next.GiveUps {
		if release.Failed && release != a.state.GiveUps[node] {
			if a.failedAt == nil {
				a.failedAt = map[string]time.Time{}
			}

			a.failedAt[node] = a.config.Now()
		}
	}
}

// knownFailures returns the times from which a new leader counts the backoff of the failed nodes in the state. For a
// node that is missing, it counts from its election.
//
// With a shared log, each loss of the active node is also a new term. A backoff from the election would then delay
// every failover to a node that has ever failed.
func (a *Authority) knownFailures(state fsm.State) map[string]time.Time {
	known := map[string]time.Time{}
	if !a.config.Timing.SharedLog {
		return known
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	maps.Copy(known, a.failedAt)
	maps.DeleteFunc(known, func(node string, _ time.Time) bool { return state.GiveUps[node] != a.state.GiveUps[node] })

	return known
}
