package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority/lease"
	"antler/services/timing"
)

type change func(*lease.Input)

func view(n string, edit func(*lease.NodeView)) change {
	return func(s *lease.Input) {
		v := s.Nodes[n]
		edit(&v)
		s.Nodes[n] = v
	}
}

func unstable(n string) change {
	return view(n, func(v *lease.NodeView) { v.Report.Unstable = true })
}

func unreachable(n string) change {
	return view(n, func(v *lease.NodeView) { v.LastSeen = now.Add(-time.Minute) })
}

func firstRelease(n string) change {
	return view(n, func(v *lease.NodeView) { v.Report.Profiles = nil })
}

func followsSince(n string, since time.Time) change {
	return view(n, func(v *lease.NodeView) { v.FollowsSince = since })
}

func leader(n string) change { return func(s *lease.Input) { s.Self = n } }

func renewed(s *lease.Input) { s.GrantAt, s.Renewed = now.Add(time.Second), true }

func failedTransfers(count int, ago time.Duration) change {
	return func(s *lease.Input) { s.Transfers, s.LastTransfer = count, now.Add(-ago) }
}

// sharedLog gives n3 a replica too.
func sharedLog(s *lease.Input) {
	s.Timing = s.Timing.ForSharedLog().WithProfile(timing.ProfileFast)
	s.State.Replicas, s.State.UpToDate = []string{"n1", "n2", "n3"}, []string{"n1", "n2", "n3"}
	s.Nodes["n3"] = s.Nodes["n2"]
}

// inputWith returns the input in which n1 holds epoch 1 and n3 leads, after the changes.
func inputWith(t *testing.T, changes ...change) lease.Input {
	t.Helper()

	s := newInput(formed(t))
	for _, c := range changes {
		c(&s)
	}

	return s
}

func TestLeaderPlacement(t *testing.T) {
	delay := timing.Default().TransferDelay
	elected := func(s *lease.Input) { s.LeaderSince, s.EpochSince = now, now }
	granted := func(s *lease.Input) { s.EpochSince = now }

	for name, tc := range map[string]struct {
		changes []change
		want    string
	}{
		"the witness does not follow":      {[]change{leader("n2"), followsSince("n3", time.Time{})}, ""},
		"the witness's store has failed":   {[]change{leader("n2"), view("n3", func(v *lease.NodeView) { v.Report.NotVoting = "I/O error" })}, ""},
		"the witness has just started":     {[]change{leader("n2"), followsSince("n3", now)}, ""},
		"the witness is shutting down":     {[]change{leader("n2"), view("n3", func(v *lease.NodeView) { v.Report.Leaving = true })}, ""},
		"the witness is unstable":          {[]change{leader("n1"), unstable("n3")}, "n2"},
		"the unstable witness leads":       {[]change{unstable("n3")}, "n2"},
		"only old nodes are stable":        {[]change{unstable("n3"), firstRelease("n1"), firstRelease("n2")}, ""},
		"all are unstable":                 {[]change{leader("n1"), unstable("n1"), unstable("n2"), unstable("n3")}, ""},
		"within the backoff":               {[]change{leader("n2"), failedTransfers(3, 8*delay-1)}, ""},
		"after the backoff":                {[]change{leader("n2"), failedTransfers(3, 8*delay)}, "n3"},
		"the backoff is limited":           {[]change{leader("n2"), failedTransfers(1000, 64*delay)}, "n3"},
		"shared log: the holder leads":     {[]change{sharedLog, leader("n1")}, ""},
		"shared log: granted just now":     {[]change{sharedLog, granted, followsSince("n1", now)}, "n1"},
		"shared log: not renewed yet":      {[]change{sharedLog, granted, func(s *lease.Input) { s.Renewed = false }}, ""},
		"shared log: elected just now":     {[]change{sharedLog, elected, followsSince("n1", now)}, ""},
		"shared log: elected long ago":     {[]change{sharedLog}, "n1"},
		"shared log: an unstable holder":   {[]change{sharedLog, unstable("n1")}, ""},
		"shared log: the holder restarts":  {[]change{sharedLog, func(s *lease.Input) { s.State.HoldMS = 1 }}, ""},
		"shared log: after a failed try":   {[]change{sharedLog, granted, failedTransfers(1, delay)}, ""},
		"shared log: holder does not vote": {[]change{sharedLog, granted, followsSince("n1", time.Time{})}, ""},
	} {
		want := lease.Action{Kind: lease.ActWait}
		if tc.want != "" {
			want = lease.Action{Kind: lease.ActTransfer, Node: tc.want}
		}

		require.Equal(t, want, lease.Decide(inputWith(t, append([]change{renewed}, tc.changes...)...)), name)
	}
}

func TestNextHolderOfSeveral(t *testing.T) {
	ready := view("n2", func(v *lease.NodeView) { v.Report.Follower.Phase = resources.FollowerPhaseReady })

	for name, tc := range map[string]struct {
		changes []change
		want    string
	}{
		"the leader":                 {nil, "n3"},
		"a ready follower":           {[]change{ready}, "n2"},
		"a stable node":              {[]change{ready, unstable("n2")}, "n3"},
		"unstable, but the only one": {[]change{unstable("n2"), unreachable("n3")}, "n2"},
		"unstable, but the target":   {[]change{unstable("n2"), func(s *lease.Input) { s.State.Target = "n2" }}, "n2"},
	} {
		s := inputWith(t, append([]change{sharedLog}, tc.changes...)...)
		require.Equal(t, lease.Action{Kind: lease.ActGrant, Node: tc.want}, lease.Decide(s), name)
	}
}

func TestProfileNeedsEveryVoter(t *testing.T) {
	supports := func(n string) change {
		return view(n, func(v *lease.NodeView) { v.Report.Profiles = timing.ProfileNames() })
	}
	recorded := func(s *lease.Input) { s.State = apply(t, s.State, setProfile(timing.ProfileSlow, "a")) }
	check := func(changes ...change) error { return inputWith(t, changes...).CheckProfileSupport(timing.ProfileSlow) }

	require.NoError(t, check(supports("n3")))
	require.ErrorContains(t, check(firstRelease("n2"), supports("n3")), "antlerd on n2 is too old")
	require.ErrorContains(t, check(supports("n3"), unreachable("n2")), "n2 is unreachable")

	s := inputWith(t, renewed, recorded, firstRelease("n2"), supports("n3"))
	require.Equal(t, lease.Action{Kind: lease.ActClearProfile, Node: "n2"}, lease.Decide(s), "n2 was rolled back")

	unreachable("n2")(&s)
	require.Equal(t, lease.ActWait, lease.Decide(s).Kind)

	s.MaySettle = true
	require.Equal(t, lease.Action{Kind: lease.ActSettleProfile, Change: "a"}, lease.Decide(s))
}

func TestCandidate(t *testing.T) {
	type standbys = map[string]lease.Standby

	lost := lease.Standby{Term: 2, LastIndex: 7, Follower: true, Silence: time.Second}
	longer, hears, flaps, campaigns, later := lost, lost, lost, lost, lost
	longer.LastIndex, hears.Silence, flaps.Unstable, campaigns.Follower, later.Term = 8, 0, true, false, 3

	for name, tc := range map[string]struct {
		voters   int
		standbys standbys
		want     string
	}{
		"equal":                   {3, standbys{"n2": lost, "n3": lost}, "n2"},
		"the longest log":         {3, standbys{"n2": lost, "n3": longer}, "n3"},
		"a stable node":           {3, standbys{"n2": flaps, "n3": lost}, "n3"},
		"one hears the leader":    {3, standbys{"n2": lost, "n3": hears}, ""},
		"alone":                   {3, standbys{"n2": lost}, ""},
		"an election has begun":   {5, standbys{"n2": lost, "n3": lost, "n4": lost, "n5": campaigns}, ""},
		"one has voted":           {3, standbys{"n2": lost, "n3": later}, ""},
		"three of five":           {5, standbys{"n2": hears, "n3": lost, "n4": lost, "n5": lost}, "n3"},
		"two of five are too few": {5, standbys{"n2": lost, "n3": lost}, ""},
	} {
		require.Equal(t, tc.want, lease.Candidate(timing.Default(), tc.voters, tc.standbys), name)
	}
}
