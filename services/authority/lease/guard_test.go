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
	firstBoot  = fsm.Guard{Boot: "b1", TTLMS: 40_000}
	secondBoot = fsm.Guard{Boot: "b2", TTLMS: 40_000}
)

func TestDecideGuards(t *testing.T) {
	timing := timing.Default()
	deadAfter := firstBoot.TTL() + timing.DeadWait
	// reports sets the last report of n4, and its age.
	reports := func(g fsm.Guard, ago time.Duration) func(*lease.Input) {
		return func(s *lease.Input) {
			s.Nodes["n4"] = lease.NodeView{LastSeen: now.Add(-ago), Report: resources.Report{Guard: resources.Guard(g)}}
		}
	}
	led := func(ago time.Duration) func(*lease.Input) {
		return func(s *lease.Input) { s.LeaderSince = now.Add(-ago) }
	}
	recorded := func(g fsm.Guard) func(*lease.Input) {
		return func(s *lease.Input) { s.State.Guards = map[string]fsm.Guard{"n4": g} }
	}
	oldVoter := func(s *lease.Input) { s.Nodes["n2"] = lease.NodeView{LastSeen: now, Report: up} }
	dead := fsm.Guard{Boot: firstBoot.Boot, TTLMS: firstBoot.TTLMS, Dead: true}
	guard := func(g fsm.Guard) lease.Action {
		return lease.Action{Kind: lease.ActGuard, Node: "n4", Guard: g}
	}
	wait, declareDead := lease.Action{Kind: lease.ActWait}, lease.Action{Kind: lease.ActDead, Node: "n4", Guard: firstBoot}
	none := fsm.Guard{Boot: "b2"}

	for name, tc := range map[string]struct {
		changes []func(*lease.Input)
		want    lease.Action
	}{
		"a node offers a guard":                   {[]func(*lease.Input){reports(firstBoot, 0)}, guard(firstBoot)},
		"an old voter does not support guards":    {[]func(*lease.Input){reports(firstBoot, 0), oldVoter}, wait},
		"a recorded guard proves support":         {[]func(*lease.Input){reports(secondBoot, 0), oldVoter, recorded(firstBoot)}, guard(secondBoot)},
		"already recorded":                        {[]func(*lease.Input){reports(firstBoot, 0), recorded(firstBoot)}, wait},
		"withdrawn":                               {[]func(*lease.Input){reports(none, 0), recorded(firstBoot)}, guard(none)},
		"unreachable without a guard":             {[]func(*lease.Input){reports(none, time.Hour)}, wait},
		"unreachable for too short":               {[]func(*lease.Input){reports(firstBoot, deadAfter-1), recorded(firstBoot)}, wait},
		"unreachable for long enough":             {[]func(*lease.Input){reports(firstBoot, deadAfter), recorded(firstBoot)}, declareDead},
		"leader too recent":                       {[]func(*lease.Input){recorded(firstBoot), led(deadAfter - 1)}, wait},
		"no contact in this term":                 {[]func(*lease.Input){recorded(firstBoot), led(deadAfter)}, declareDead},
		"unreachable after a reboot":              {[]func(*lease.Input){reports(secondBoot, time.Hour), recorded(firstBoot)}, wait},
		"unreachable after withdrawing the guard": {[]func(*lease.Input){reports(fsm.Guard{Boot: "b1"}, time.Hour), recorded(firstBoot)}, wait},
		"already dead":                            {[]func(*lease.Input){reports(firstBoot, time.Hour), recorded(dead)}, wait},
		"paused past its reset":                   {[]func(*lease.Input){reports(firstBoot, 0), recorded(dead)}, wait},
		"rebooted":                                {[]func(*lease.Input){reports(none, 0), recorded(dead)}, guard(none)},
		"rebooted and offers a guard":             {[]func(*lease.Input){reports(secondBoot, 0), recorded(dead)}, guard(secondBoot)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newInput(formed(t))
			s.GrantAt = now.Add(time.Second)

			for n, view := range s.Nodes {
				view.Report.Guard.Boot = n
				s.Nodes[n] = view
			}

			for _, change := range tc.changes {
				change(&s)
			}

			require.Equal(t, tc.want, lease.Decide(s))
		})
	}
}
