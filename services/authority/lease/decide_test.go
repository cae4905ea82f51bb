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

// now in these tests; the last lease was over long ago unless a test says
// otherwise.
var now = time.Unix(5000, 0)

// situation is three live nodes after n1 was holder of epoch 1, with n3 leading.
func situation(record fsm.State) lease.Situation {
	seen := func(r resources.Report) lease.NodeView { return lease.NodeView{LastSeen: now, Report: r} }
	long := now.Add(-time.Hour)

	return lease.Situation{
		Now: now, Self: "n3", Timing: timing.Default(), Record: record,
		Members: []lease.Member{
			{Name: "n1", Voter: true, Replica: true}, {Name: "n2", Voter: true, Replica: true},
			{Name: "n3", Voter: true}, {Name: "n4"},
		},
		Nodes: map[string]lease.NodeView{
			"n1": seen(up), "n2": seen(up), "n3": seen(resources.Report{}),
		},
		GrantAt: long, LedSince: long, EpochSince: long, ReleasedSince: long, TargetSet: long,
		GaveUp: map[string]time.Time{},
	}
}

func TestDecide(t *testing.T) {
	timing := timing.Default()
	release := fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1"}
	failed := fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1", Failed: true, Reason: "no disk"}
	twice := []fsm.Command{
		failed, {Kind: fsm.KindGrant, Epoch: 2, Node: "n1"},
		{Kind: fsm.KindRelease, Epoch: 2, Node: "n1", Failed: true, Reason: "no disk"}, {Kind: fsm.KindGrant, Epoch: 3, Node: "n2"},
	}
	outdate := fsm.Command{Kind: fsm.KindOutdate, Epoch: 1, Node: "n1", Peer: "n2", Seq: 1}
	target := fsm.Command{Kind: fsm.KindSetTarget, Epoch: 1, Node: "n2"}
	dead := func(n string) func(*lease.Situation) {
		return func(s *lease.Situation) {
			s.Nodes[n] = lease.NodeView{LastSeen: now.Add(-timing.AliveWithin - 1), Report: s.Nodes[n].Report}
		}
	}
	says := func(n string, r resources.Report) func(*lease.Situation) {
		return func(s *lease.Situation) { s.Nodes[n] = lease.NodeView{LastSeen: now, Report: r} }
	}
	leased := func(s *lease.Situation) { s.GrantAt = now.Add(time.Second) }
	consent := fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"n1", "n2"}}
	restore := fsm.Command{Kind: fsm.KindRestore, Epoch: 1, Node: "n1", MetaVersion: 90, MetadataID: 7, Who: "ann", Why: "the house burnt"}
	awaits := func(s *lease.Situation) { s.AwaitRestore = true }
	leads := func(n string) func(*lease.Situation) { return func(s *lease.Situation) { s.Self = n } }

	for name, tc := range map[string]struct {
		record fsm.State
		but    []func(*lease.Situation)
		want   lease.Action
		reason string
	}{
		"blank devices, all voters there": {
			fsm.State{}, []func(*lease.Situation){says("n1", blank), says("n2", blank)},
			lease.Action{Kind: lease.ActConsent, Replicas: []string{"n1", "n2"}}, "",
		},
		"the witness is missing": {
			fsm.State{}, []func(*lease.Situation){says("n1", blank), says("n2", blank), dead("n3")},
			lease.Action{Kind: lease.ActWait}, "n3 has not reported",
		},
		"a device with data": {
			fsm.State{}, []func(*lease.Situation){says("n1", blank), says("n2", resources.Report{Replica: resources.ReplicaReport{Phase: "refused", Error: "/dev/sda holds ext4"}})},
			lease.Action{Kind: lease.ActWait}, "n2: its replica's device is refused, not blank: /dev/sda holds ext4",
		},
		"a floating address of another network": {
			fsm.State{}, []func(*lease.Situation){says("n1", blank), says("n2", resources.Report{Replica: blank.Replica, AddressError: "10.9.0.1 is outside every local network"})},
			lease.Action{Kind: lease.ActWait}, "n2: its floating address: 10.9.0.1 is outside every local network",
		},
		"the holder has a lease": {
			formed(t), []func(*lease.Situation){leased},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder's lease is over": {
			formed(t), []func(*lease.Situation){dead("n1")},
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"the holder is back, but without a lease": {
			formed(t), nil,
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"only the holder could": {
			formed(t, outdate), nil,
			lease.Action{Kind: lease.ActWait}, "n2 lacks acknowledged writes",
		},
		"the other one is dead as well": {
			formed(t), []func(*lease.Situation){dead("n1"), dead("n2")},
			lease.Action{Kind: lease.ActWait}, "n2 is not reachable",
		},
		"its replica isn't up": {
			formed(t), []func(*lease.Situation){says("n2", resources.Report{Replica: resources.ReplicaReport{Phase: "down", Error: "no module"}})},
			lease.Action{Kind: lease.ActWait}, "n2 has no running replica (down): no module",
		},
		"its replica is diskless": {
			formed(t), []func(*lease.Situation){says("n2", resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "Diskless"}})},
			lease.Action{Kind: lease.ActWait}, "n2 has a replica that is Diskless",
		},
		"released, but the lease may run": {
			formed(t, release), []func(*lease.Situation){leased},
			lease.Action{Kind: lease.ActWait}, "waiting until its last lease is over",
		},
		"released: rather somebody else": {
			formed(t, release), nil,
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"released, nobody else: the same again": {
			formed(t, release), []func(*lease.Situation){dead("n2")},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"released because it goes down": {
			formed(t, release), []func(*lease.Situation){dead("n2"), says("n1", resources.Report{Replica: up.Replica, Leaving: true})},
			lease.Action{Kind: lease.ActWait}, "n1 is going down",
		},
		"failed a moment ago": {
			formed(t, failed), []func(*lease.Situation){dead("n2"), func(s *lease.Situation) { s.GaveUp["n1"] = now.Add(-time.Second) }},
			lease.Action{Kind: lease.ActWait}, "n1 failed (no disk) and is tried again in 4s",
		},
		"failed a while ago": {
			formed(t, failed), []func(*lease.Situation){dead("n2"), func(s *lease.Situation) { s.GaveUp["n1"] = now.Add(-timing.GiveUpBackOff) }},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"switchover": {
			formed(t, target, release), nil,
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"a node failed twice in a row, and the other one's lease is over since": {
			formed(t, twice...), []func(*lease.Situation){dead("n2"), func(s *lease.Situation) { s.GaveUp["n1"] = now.Add(-timing.GiveUpBackOff) }},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"a node failed twice in a row, and the other one as well": {
			formed(t, append(twice, fsm.Command{Kind: fsm.KindRelease, Epoch: 3, Node: "n2", Failed: true, Reason: "no disk either"})...),
			[]func(*lease.Situation){dead("n2"), func(s *lease.Situation) { s.GaveUp["n1"] = now.Add(-timing.GiveUpBackOff) }},
			lease.Action{Kind: lease.ActWait}, "n1 failed (no disk) and is tried again in 5s",
		},
		"switchover, the target is late": {
			formed(t, target, release), []func(*lease.Situation){dead("n2"), func(s *lease.Situation) { s.ReleasedSince = now }},
			lease.Action{Kind: lease.ActWait}, "waiting for n2, the target of the switchover",
		},
		"switchover, the target is dead: back": {
			formed(t, target, release), []func(*lease.Situation){dead("n2")},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"switchover that never begins": {
			formed(t, target), []func(*lease.Situation){leased},
			lease.Action{Kind: lease.ActClearTarget}, "",
		},
		"switchover that just began": {
			formed(t, target), []func(*lease.Situation){leased, func(s *lease.Situation) { s.TargetSet = now }},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads: rather the witness": {
			formed(t), []func(*lease.Situation){leased, leads("n1")},
			lease.Action{Kind: lease.ActTransfer, Node: "n3"}, "",
		},
		"the holder leads, and the other replica isn't up to date": {
			formed(t, outdate), []func(*lease.Situation){leased, leads("n1")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads, no witness": {
			formed(t), []func(*lease.Situation){leased, leads("n1"), dead("n3")},
			lease.Action{Kind: lease.ActTransfer, Node: "n2"}, "",
		},
		"the holder leads and is alone": {
			formed(t), []func(*lease.Situation){leased, leads("n1"), dead("n2"), dead("n3")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads, but was granted just now": {
			formed(t), []func(*lease.Situation){leased, leads("n1"), func(s *lease.Situation) { s.EpochSince = now }},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the standby leads: rather the witness": {
			formed(t), []func(*lease.Situation){leased, leads("n2")},
			lease.Action{Kind: lease.ActTransfer, Node: "n3"}, "",
		},
		"the standby leads, no witness": {
			formed(t), []func(*lease.Situation){leased, leads("n2"), dead("n3")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the standby leads, and the holder doesn't hear the witness": {
			formed(t), []func(*lease.Situation){leased, leads("n2"), says("n1", resources.Report{Unheard: "n3"})},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads, and doesn't hear the witness": {
			formed(t), []func(*lease.Situation){leased, leads("n1"), says("n1", resources.Report{Unheard: "n3"})},
			lease.Action{Kind: lease.ActTransfer, Node: "n2"}, "",
		},
		"the witness leads": {
			formed(t), []func(*lease.Situation){leased, leads("n3")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"first grant after the consent": {
			apply(t, fsm.State{}, consent),
			[]func(*lease.Situation){says("n1", resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "Inconsistent"}})},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"consent is given by a cluster that awaits a restore": {
			fsm.State{}, []func(*lease.Situation){awaits, says("n1", blank), says("n2", blank)},
			lease.Action{Kind: lease.ActConsent, Replicas: []string{"n1", "n2"}}, "",
		},
		"but no epoch, in which a file system would be made": {
			apply(t, fsm.State{}, consent), []func(*lease.Situation){awaits},
			lease.Action{Kind: lease.ActWait}, "metadata.awaitRestore",
		},
		"nor is it told to restore while a replica is still to be made": {
			apply(t, fsm.State{}, consent), []func(*lease.Situation){awaits, says("n2", blank)},
			lease.Action{Kind: lease.ActWait}, "n2 has no running replica",
		},
		"until a person has restored one: again, should that fail": {
			apply(t, fsm.State{}, consent, restore, release), []func(*lease.Situation){awaits},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"and never again": {
			formed(t), []func(*lease.Situation){awaits, dead("n1")},
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"first grant waits for both": {
			apply(t, fsm.State{}, consent),
			[]func(*lease.Situation){says("n2", blank)},
			lease.Action{Kind: lease.ActWait}, "n2 has no running replica (blank)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := situation(tc.record)
			for _, but := range tc.but {
				but(&s)
			}

			got := lease.Decide(s)
			require.Contains(t, got.Reason, tc.reason)

			got.Reason = ""
			require.Equal(t, tc.want, got)
		})
	}
}

var (
	blank = resources.Report{Replica: resources.ReplicaReport{Phase: "blank"}}
	up    = resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "UpToDate"}}
)

// formed returns a record in epoch 1 held by n1, with replicas on n1 and n2.
func formed(t *testing.T, more ...fsm.Command) fsm.State {
	t.Helper()

	return apply(t, fsm.State{}, append([]fsm.Command{
		{Kind: fsm.KindConsent, ConsentID: "c", ClusterID: "k", Replicas: []string{"n1", "n2"}},
		{Kind: fsm.KindGrant, Epoch: 1, Node: "n1"},
		{Kind: fsm.KindFormatted, Epoch: 1, Node: "n1"},
	}, more...)...)
}

func apply(t *testing.T, s fsm.State, commands ...fsm.Command) fsm.State {
	t.Helper()

	for _, c := range commands {
		var err error

		s, err = s.Apply(c)
		require.NoError(t, err, "%+v", c)
	}

	return s
}
