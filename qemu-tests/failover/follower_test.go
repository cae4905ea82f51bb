//go:build vm

package failover

// expectPromotions checks that every takeover of the scenario promoted a follower.
func (s *scenario) expectPromotions(takeovers int) {
	s.Helper()
	s.expectNoEvent("metadata.cold-start")

	if promotions := len(s.events("metadata.follower-promoted")); promotions != takeovers {
		s.Errorf("%d followers were promoted in %d takeovers", promotions, takeovers)
	}
}
