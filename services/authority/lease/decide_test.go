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

// now is the current time in these tests. Unless a test overrides it, the last lease expired long before.
var now = time.Unix(5000, 0)

// newInput returns three live nodes, with n3 as the leader.
func newInput(state fsm.State) lease.Input {
	long := now.Add(-time.Hour)
	seen := func(r resources.Report) lease.NodeView {
		return lease.NodeView{LastSeen: now, Report: r, FollowsSince: long}
	}

	return lease.Input{
		Now: now, Self: "n3", Timing: timing.Default(), State: state,
		Members: []lease.Member{
			{Name: "n1", Voter: true, Replica: true}, {Name: "n2", Voter: true, Replica: true},
			{Name: "n3", Voter: true}, {Name: "n4"},
		},
		Nodes: map[string]lease.NodeView{
			"n1": seen(up), "n2": seen(up), "n3": seen(resources.Report{}),
		},
		GrantAt: long, LeaderSince: long, EpochSince: long, ReleasedSince: long, TargetSince: long,
		FailedAt: map[string]time.Time{},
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
	dead := func(n string) func(*lease.Input) {
		return func(s *lease.Input) {
			s.Nodes[n] = lease.NodeView{LastSeen: now.Add(-timing.AliveWithin - 1), Report: s.Nodes[n].Report}
		}
	}
	reports := func(n string, r resources.Report) func(*lease.Input) {
		return func(s *lease.Input) {
			s.Nodes[n] = lease.NodeView{LastSeen: now, Report: r, FollowsSince: s.LeaderSince}
		}
	}
	leased := func(s *lease.Input) { s.GrantAt = now.Add(time.Second) }
	consent := fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"n1", "n2"}}
	restore := fsm.Command{Kind: fsm.KindRestore, Epoch: 1, Node: "n1", MetaVersion: 90, MetadataID: 7, Who: "ann", Why: "all nodes are lost"}
	awaits := func(s *lease.Input) { s.AwaitRestore = true }
	leads := func(n string) func(*lease.Input) { return func(s *lease.Input) { s.Self = n } }

	for name, tc := range map[string]struct {
		state   fsm.State
		changes []func(*lease.Input)
		want    lease.Action
		reason  string
	}{
		"blank devices, all voters reachable": {
			fsm.State{}, []func(*lease.Input){reports("n1", blank), reports("n2", blank)},
			lease.Action{Kind: lease.ActConsent, Replicas: []string{"n1", "n2"}}, "",
		},
		"the witness is missing": {
			fsm.State{}, []func(*lease.Input){reports("n1", blank), reports("n2", blank), dead("n3")},
			lease.Action{Kind: lease.ActWait}, "n3 has not reported",
		},
		"a device with data": {
			fsm.State{}, []func(*lease.Input){reports("n1", blank), reports("n2", resources.Report{Replica: resources.ReplicaReport{Phase: "refused", Error: "/dev/sda holds ext4"}})},
			lease.Action{Kind: lease.ActWait}, "n2: the replica device is refused, not blank: /dev/sda holds ext4",
		},
		"a floating address of another network": {
			fsm.State{}, []func(*lease.Input){reports("n1", blank), reports("n2", resources.Report{Replica: blank.Replica, AddressError: "10.9.0.1 is outside every local network"})},
			lease.Action{Kind: lease.ActWait}, "n2: floating address: 10.9.0.1 is outside every local network",
		},
		"the holder has a lease": {
			formed(t), []func(*lease.Input){leased},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder's lease has expired": {
			formed(t), []func(*lease.Input){dead("n1")},
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"the holder is reachable, but has no lease": {
			formed(t), nil,
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"the other replica is outdated": {
			formed(t, outdate), nil,
			lease.Action{Kind: lease.ActWait}, "n2 lacks acknowledged writes",
		},
		"both replicas are unreachable": {
			formed(t), []func(*lease.Input){dead("n1"), dead("n2")},
			lease.Action{Kind: lease.ActWait}, "n2 is unreachable",
		},
		"the standby's replica is down": {
			formed(t), []func(*lease.Input){reports("n2", resources.Report{Replica: resources.ReplicaReport{Phase: "down", Error: "no module"}})},
			lease.Action{Kind: lease.ActWait}, "n2 has no running replica (down): no module",
		},
		"the standby's replica is diskless": {
			formed(t), []func(*lease.Input){reports("n2", resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "Diskless"}})},
			lease.Action{Kind: lease.ActWait}, "n2 has a replica that is Diskless",
		},
		"released, but the lease may be valid": {
			formed(t, release), []func(*lease.Input){leased},
			lease.Action{Kind: lease.ActWait}, "waiting for its last lease to expire",
		},
		"released: prefer another node": {
			formed(t, release), nil,
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"released, no other node: grant to the same": {
			formed(t, release), []func(*lease.Input){dead("n2")},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"released for a shutdown": {
			formed(t, release), []func(*lease.Input){dead("n2"), reports("n1", resources.Report{Replica: up.Replica, Leaving: true})},
			lease.Action{Kind: lease.ActWait}, "n1 is shutting down",
		},
		"failed, within the backoff": {
			formed(t, failed), []func(*lease.Input){dead("n2"), func(s *lease.Input) { s.FailedAt["n1"] = now.Add(-time.Second) }},
			lease.Action{Kind: lease.ActWait}, "n1 failed (no disk) and will be retried in 4s",
		},
		"failed, after the backoff": {
			formed(t, failed), []func(*lease.Input){dead("n2"), func(s *lease.Input) { s.FailedAt["n1"] = now.Add(-timing.FailureBackoff) }},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"switchover": {
			formed(t, target, release), nil,
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"failed twice, then the other node's lease expired": {
			formed(t, twice...), []func(*lease.Input){dead("n2"), func(s *lease.Input) { s.FailedAt["n1"] = now.Add(-timing.FailureBackoff) }},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"failed twice, then the other node failed too": {
			formed(t, append(twice, fsm.Command{Kind: fsm.KindRelease, Epoch: 3, Node: "n2", Failed: true, Reason: "no disk either"})...),
			[]func(*lease.Input){dead("n2"), func(s *lease.Input) { s.FailedAt["n1"] = now.Add(-timing.FailureBackoff) }},
			lease.Action{Kind: lease.ActWait}, "n1 failed (no disk) and will be retried in 5s",
		},
		"switchover, the target is late": {
			formed(t, target, release), []func(*lease.Input){dead("n2"), func(s *lease.Input) { s.ReleasedSince = now }},
			lease.Action{Kind: lease.ActWait}, "waiting for n2, the target of the switchover",
		},
		"switchover, the target is unreachable: fall back": {
			formed(t, target, release), []func(*lease.Input){dead("n2")},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"switchover times out": {
			formed(t, target), []func(*lease.Input){leased},
			lease.Action{Kind: lease.ActClearTarget}, "",
		},
		"switchover within its deadline": {
			formed(t, target), []func(*lease.Input){leased, func(s *lease.Input) { s.TargetSince = now }},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads: prefer the witness": {
			formed(t), []func(*lease.Input){leased, leads("n1")},
			lease.Action{Kind: lease.ActTransfer, Node: "n3"}, "",
		},
		"the holder leads, and the other replica is outdated": {
			formed(t, outdate), []func(*lease.Input){leased, leads("n1")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads, no witness": {
			formed(t), []func(*lease.Input){leased, leads("n1"), dead("n3")},
			lease.Action{Kind: lease.ActTransfer, Node: "n2"}, "",
		},
		"the holder leads and is alone": {
			formed(t), []func(*lease.Input){leased, leads("n1"), dead("n2"), dead("n3")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads, but was granted just now": {
			formed(t), []func(*lease.Input){leased, leads("n1"), func(s *lease.Input) { s.EpochSince = now }},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the standby leads: prefer the witness": {
			formed(t), []func(*lease.Input){leased, leads("n2")},
			lease.Action{Kind: lease.ActTransfer, Node: "n3"}, "",
		},
		"the standby leads, no witness": {
			formed(t), []func(*lease.Input){leased, leads("n2"), dead("n3")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the standby leads, and the holder cannot reach the witness": {
			formed(t), []func(*lease.Input){leased, leads("n2"), reports("n1", resources.Report{Unheard: "n3"})},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"the holder leads, and cannot reach the witness": {
			formed(t), []func(*lease.Input){leased, leads("n1"), reports("n1", resources.Report{Unheard: "n3"})},
			lease.Action{Kind: lease.ActTransfer, Node: "n2"}, "",
		},
		"the witness leads": {
			formed(t), []func(*lease.Input){leased, leads("n3")},
			lease.Action{Kind: lease.ActWait}, "",
		},
		"first grant after the consent": {
			apply(t, fsm.State{}, consent),
			[]func(*lease.Input){reports("n1", resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "Inconsistent"}})},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"awaitRestore: consent is given": {
			fsm.State{}, []func(*lease.Input){awaits, reports("n1", blank), reports("n2", blank)},
			lease.Action{Kind: lease.ActConsent, Replicas: []string{"n1", "n2"}}, "",
		},
		"awaitRestore: no epoch is granted": {
			apply(t, fsm.State{}, consent), []func(*lease.Input){awaits},
			lease.Action{Kind: lease.ActWait}, "metadata.awaitRestore",
		},
		"awaitRestore: a missing replica is reported first": {
			apply(t, fsm.State{}, consent), []func(*lease.Input){awaits, reports("n2", blank)},
			lease.Action{Kind: lease.ActWait}, "n2 has no running replica",
		},
		"awaitRestore: grant again after a failed restore": {
			apply(t, fsm.State{}, consent, restore, release), []func(*lease.Input){awaits},
			lease.Action{Kind: lease.ActGrant, Node: "n1"}, "",
		},
		"awaitRestore: no effect once formed": {
			formed(t), []func(*lease.Input){awaits, dead("n1")},
			lease.Action{Kind: lease.ActGrant, Node: "n2"}, "",
		},
		"first grant waits for both replicas": {
			apply(t, fsm.State{}, consent),
			[]func(*lease.Input){reports("n2", blank)},
			lease.Action{Kind: lease.ActWait}, "n2 has no running replica (blank)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newInput(tc.state)
			for _, changes := range tc.changes {
				changes(&s)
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
	up    = resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "UpToDate"}, Profiles: timing.ProfileNames()}
)

// formed returns a state in which n1 holds epoch 1, with replicas on n1 and n2.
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
