package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/authority/lease"
	"antler/services/timing"
)

// firstBoot and secondBoot are guards of 40 s for two consecutive boots.
var (
	word  = fsm.Guard{Boot: "b1", TTLMS: 40_000}
	again = fsm.Guard{Boot: "b2", TTLMS: 40_000}
)

func TestDecideAboutGuards(t *testing.T) {
	timing := timing.Default()
	over := word.TTL() + timing.DeadWait
	// reports sets the last report of n4, and its age.
	says := func(g fsm.Guard, ago time.Duration) func(*lease.Situation) {
		return func(s *lease.Situation) {
			s.Nodes["n4"] = lease.NodeView{LastSeen: now.Add(-ago), Report: resources.Report{Guard: resources.Guard(g)}}
		}
	}
	led := func(ago time.Duration) func(*lease.Situation) {
		return func(s *lease.Situation) { s.LedSince = now.Add(-ago) }
	}
	recorded := func(g fsm.Guard) func(*lease.Situation) {
		return func(s *lease.Situation) { s.Record.Guards = map[string]fsm.Guard{"n4": g} }
	}
	oldVoter := func(s *lease.Situation) { s.Nodes["n2"] = lease.NodeView{LastSeen: now, Report: up} }
	dead := fsm.Guard{Boot: word.Boot, TTLMS: word.TTLMS, Dead: true}
	guard := func(g fsm.Guard) lease.Action {
		return lease.Action{Kind: lease.ActGuard, Node: "n4", Guard: g}
	}
	wait, die := lease.Action{Kind: lease.ActWait}, lease.Action{Kind: lease.ActDead, Node: "n4", Guard: word}
	none := fsm.Guard{Boot: "b2"}

	for name, tc := range map[string]struct {
		but  []func(*lease.Situation)
		want lease.Action
	}{
		"a node offers a guard":                   {[]func(*lease.Situation){says(word, 0)}, guard(word)},
		"an old voter does not support guards":    {[]func(*lease.Situation){says(word, 0), oldVoter}, wait},
		"a recorded guard proves support":         {[]func(*lease.Situation){says(again, 0), oldVoter, recorded(word)}, guard(again)},
		"already recorded":                        {[]func(*lease.Situation){says(word, 0), recorded(word)}, wait},
		"withdrawn":                               {[]func(*lease.Situation){says(none, 0), recorded(word)}, guard(none)},
		"unreachable without a guard":             {[]func(*lease.Situation){says(none, time.Hour)}, wait},
		"unreachable for too short":               {[]func(*lease.Situation){says(word, over-1), recorded(word)}, wait},
		"unreachable for long enough":             {[]func(*lease.Situation){says(word, over), recorded(word)}, die},
		"leader too recent":                       {[]func(*lease.Situation){recorded(word), led(over - 1)}, wait},
		"no contact in this term":                 {[]func(*lease.Situation){recorded(word), led(over)}, die},
		"unreachable after a reboot":              {[]func(*lease.Situation){says(again, time.Hour), recorded(word)}, wait},
		"unreachable after withdrawing the guard": {[]func(*lease.Situation){says(fsm.Guard{Boot: "b1"}, time.Hour), recorded(word)}, wait},
		"already dead":                            {[]func(*lease.Situation){says(word, time.Hour), recorded(dead)}, wait},
		"paused past its reset":                   {[]func(*lease.Situation){says(word, 0), recorded(dead)}, wait},
		"rebooted":                                {[]func(*lease.Situation){says(none, 0), recorded(dead)}, guard(none)},
		"rebooted and offers a guard":             {[]func(*lease.Situation){says(again, 0), recorded(dead)}, guard(again)},
	} {
		t.Run(name, func(t *testing.T) {
			s := situation(formed(t))
			s.GrantAt = now.Add(time.Second)

			for n, view := range s.Nodes {
				view.Report.Guard.Boot = n
				s.Nodes[n] = view
			}

			for _, change := range tc.but {
				change(&s)
			}

			require.Equal(t, tc.want, lease.Decide(s))
		})
	}
}
