package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority/lease"
	"antler/services/timing"
)

func TestRepeatedOutagesMakeNodeUnstable(t *testing.T) {
	var s lease.Stability

	table, at := timing.Default(), start

	down := func(d time.Duration) { at = at.Add(d) }
	up := func(d time.Duration) {
		s.Answered(table, at)

		for end := at.Add(d); at.Before(end); s.Answered(table, at) {
			at = at.Add(time.Second)
		}
	}

	require.False(t, s.InOutage(table, at), "it has just started")
	up(time.Second)
	down(3 * time.Second)
	require.True(t, s.InOutage(table, at))
	require.False(t, s.Unstable(table, at), "one outage")

	up(table.StableAfter)
	down(3 * time.Second)
	require.False(t, s.Unstable(table, at), "two outages far apart")

	up(2 * time.Second)
	down(3 * time.Second)
	require.True(t, s.Unstable(table, at), "already in the first renewal after the outage")

	up(table.StableAfter - time.Second)
	require.True(t, s.Unstable(table, at))

	up(time.Second)
	require.False(t, s.Unstable(table, at))
}

func TestViewRecordsOutages(t *testing.T) {
	table := timing.Default()
	soon, late := start.Add(time.Second), start.Add(time.Minute)

	first := lease.NodeView{}.Updated(table, start, lease.Heard{Follows: true})
	require.Equal(t, lease.NodeView{LastSeen: start, FollowsSince: start}, first)
	require.Equal(t, lease.NodeView{LastSeen: soon, FollowsSince: start}, first.Updated(table, soon, lease.Heard{Follows: true}))
	require.Equal(t, lease.NodeView{LastSeen: soon}, first.Updated(table, soon, lease.Heard{}))
	require.Equal(t, lease.NodeView{LastSeen: late, FollowsSince: late, ReturnedAt: late}, first.Updated(table, late, lease.Heard{Follows: true}))
	require.Equal(t, start, lease.NodeView{}.Updated(table, start, lease.Heard{AfterOutage: true}).ReturnedAt, "under an earlier leader")
}

func TestEviction(t *testing.T) {
	returned := func(n string, ago time.Duration) change {
		return view(n, func(v *lease.NodeView) { v.ReturnedAt = now.Add(-ago) })
	}
	frozen := view("n1", func(v *lease.NodeView) { v.Report.Replica.Suspended = "fencing" })
	flapping := func(s *lease.Input) {
		returned("n1", 2*time.Second)(s)
		unstable("n1")(s)
		view("n1", func(v *lease.NodeView) { v.Report.Master.Phase = "serving" })(s)
	}

	for name, tc := range map[string]struct {
		changes        []change
		evicts, defers bool
	}{
		"only the replica link has failed": {[]change{frozen}, false, false},
		"in an outage":                     {[]change{unreachable("n1")}, false, true},
		"just back from one outage":        {[]change{returned("n1", 0)}, false, true},
		"after one outage":                 {[]change{returned("n1", 2*time.Second)}, false, false},
		"frozen by one outage":             {[]change{returned("n1", 2*time.Second), frozen}, true, true},
		"frozen long after an outage":      {[]change{returned("n1", time.Minute), frozen}, false, false},
		"flapping":                         {[]change{flapping}, true, true},
		"the peer is unreachable":          {[]change{flapping, unreachable("n2")}, false, false},
		"the peer is outdated":             {[]change{flapping, func(s *lease.Input) { s.State.UpToDate = []string{"n1"} }}, false, false},
		"the peer is unstable":             {[]change{flapping, unstable("n2")}, false, false},
		"the peer had an outage too":       {[]change{flapping, returned("n2", 3*time.Second)}, false, false},
		"the peer reports no outages":      {[]change{flapping, firstRelease("n2")}, false, false},
		"a failover would lose changes":    {[]change{flapping, frozen, func(s *lease.Input) { s.Lossy = true }}, false, false},
		"a hold delays the next grant":     {[]change{flapping, frozen, func(s *lease.Input) { s.State.HoldMS = 1 }}, false, false},
		"loading the metadata":             {[]change{flapping, view("n1", func(v *lease.NodeView) { v.Report.Master.Phase = "starting" })}, false, false},
		"granted although unstable":        {[]change{flapping, func(s *lease.Input) { s.EpochSince = now }}, false, false},
		"shared log: one of two is stable": {[]change{sharedLog, flapping, unstable("n2")}, true, true},
	} {
		s := inputWith(t, tc.changes...)
		require.Equal(t, tc.evicts, s.Evicts(), name)
		require.Equal(t, tc.defers, s.DefersOutdate(), name)
	}
}
