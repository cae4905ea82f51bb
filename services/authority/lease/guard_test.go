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

// word is a guard of 40 s, and again the one of the next boot.
var (
	word  = fsm.Guard{Boot: "b1", TTLMS: 40_000}
	again = fsm.Guard{Boot: "b2", TTLMS: 40_000}
)

func TestDecideAboutGuards(t *testing.T) {
	timing := timing.Default()
	over := word.TTL() + timing.DeadWait
	// n4 said this last, so long ago.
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
		"a node gives its word":           {[]func(*lease.Situation){says(word, 0)}, guard(word)},
		"an old voter would not know it":  {[]func(*lease.Situation){says(word, 0), oldVoter}, wait},
		"but one that has known it does":  {[]func(*lease.Situation){says(again, 0), oldVoter, recorded(word)}, guard(again)},
		"it is on record":                 {[]func(*lease.Situation){says(word, 0), recorded(word)}, wait},
		"it ends":                         {[]func(*lease.Situation){says(none, 0), recorded(word)}, guard(none)},
		"no word, nothing concluded":      {[]func(*lease.Situation){says(none, time.Hour)}, wait},
		"silent for too short":            {[]func(*lease.Situation){says(word, over-1), recorded(word)}, wait},
		"silent for long enough":          {[]func(*lease.Situation){says(word, over), recorded(word)}, die},
		"a leader that is too new":        {[]func(*lease.Situation){recorded(word), led(over - 1)}, wait},
		"a leader that never heard of it": {[]func(*lease.Situation){recorded(word), led(over)}, die},
		"rebooted and silent":             {[]func(*lease.Situation){says(again, time.Hour), recorded(word)}, wait},
		"took its word back and silent":   {[]func(*lease.Situation){says(fsm.Guard{Boot: "b1"}, time.Hour), recorded(word)}, wait},
		"dead already":                    {[]func(*lease.Situation){says(word, time.Hour), recorded(dead)}, wait},
		"it slept through its reset":      {[]func(*lease.Situation){says(word, 0), recorded(dead)}, wait},
		"it is back":                      {[]func(*lease.Situation){says(none, 0), recorded(dead)}, guard(none)},
		"it is back and gives its word":   {[]func(*lease.Situation){says(again, 0), recorded(dead)}, guard(again)},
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
