package raftengine

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority/fsm"
)

func TestStatus(t *testing.T) {
	type summary struct {
		phase         resources.ReplicaPhase
		disk          string
		ready, usable bool
		failedEpoch   uint64
	}

	holds := func(in *observation) { in.authority.IsHolder = true }
	unformed := func(in *observation) { in.authority.ConsentID, in.authority.Formatted = "", false }
	up := resources.ReplicaPhaseUp

	for name, tc := range map[string]struct {
		change func(*observation)
		want   summary
	}{
		"standby":     {func(*observation) {}, summary{phase: up, disk: "UpToDate"}},
		"catching up": {func(in *observation) { in.applied.Log.Next = 99 }, summary{phase: up, disk: "Inconsistent"}},
		"holder":      {holds, summary{phase: up, disk: "UpToDate", ready: true, usable: true}},
		"holder before its grant is applied": {
			func(in *observation) { holds(in); in.applied.Epoch = 2 }, summary{phase: up, disk: "UpToDate", usable: true},
		},
		"leaving while the master stops": {
			func(in *observation) { holds(in); in.authority.Leaving = true }, summary{phase: up, disk: "UpToDate", ready: true, usable: true},
		},
		"leaving after the master has stopped": {
			func(in *observation) { holds(in); in.authority.Leaving, in.unmounted = true, true }, summary{phase: up, disk: "UpToDate"},
		},
		"restarting": {func(in *observation) { in.authority.Starting = true }, summary{}},
		"opening":    {func(in *observation) { holds(in); in.err = errNotOpen }, summary{}},
		"failed holder": {
			func(in *observation) { holds(in); in.err = errors.New("I/O error") }, summary{phase: resources.ReplicaPhaseDown, failedEpoch: 3},
		},
		"no vote": {func(in *observation) { in.authority.Voting, in.authority.Error = false, "lost" }, summary{phase: resources.ReplicaPhaseDown}},
		"no disk": {func(in *observation) { in.err = fmt.Errorf("%w: unplugged", ErrNoDisk) }, summary{phase: resources.ReplicaPhaseMissing}},
		"new":     {unformed, summary{phase: resources.ReplicaPhaseBlank}},
		"metadata of an earlier quorum": {
			func(in *observation) { unformed(in); in.leftover = true }, summary{phase: resources.ReplicaPhaseRefused},
		},
		"awaiting its restore": {
			func(in *observation) { unformed(in); in.leftover, in.awaitRestore = true, true }, summary{phase: resources.ReplicaPhaseBlank},
		},
	} {
		in := observation{
			authority: resources.AuthorityStatusSpec{ConsentID: "c", Formatted: true, Epoch: 3, MetaVersion: 100, Voting: true, HaveQuorum: true},
			applied:   fsm.State{Epoch: 3, Log: fsm.Log{Next: 100}},
		}
		tc.change(&in)

		s := in.status()
		require.Equal(t, tc.want, summary{s.Phase, s.Disk, s.ReadyFor(3), s.Usable(), s.FailedEpoch}, name)
	}
}
