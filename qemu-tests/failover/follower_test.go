//go:build vm

package failover

import (
	"errors"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
)

// awaitFollower waits until the standby node has a follower that receives changes and keeps up, or until it has none.
func (s *scenario) awaitFollower(want bool) {
	s.Helper()

	ready := func(node *antlerv1.NodeStatus) bool {
		follower := node.GetFollower()

		return !node.GetServing() && follower.GetPhase() == "ready" && follower.GetError() == "" && follower.GetLag() == 0
	}

	for ; ; time.Sleep(time.Second) {
		status, err := s.cluster.Status(s.ctx)
		s.must(errors.Join(err, s.ctx.Err()))

		if slices.ContainsFunc(status.GetNodes(), ready) == want {
			return
		}
	}
}

// expectPromotions checks that every takeover of the scenario promoted a follower.
func (s *scenario) expectPromotions(takeovers int) {
	s.Helper()
	s.expectNoEvent("metadata.cold-start")

	if promotions := len(s.events("metadata.follower-promoted")); promotions != takeovers {
		s.Errorf("%d followers were promoted in %d takeovers", promotions, takeovers)
	}
}
