package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
)

func TestGuardAndDeadCommands(t *testing.T) {
	firstBoot, secondBoot := fsm.Guard{Boot: "b1", TTLMS: 40_000}, fsm.Guard{Boot: "b2", TTLMS: 40_000}
	apply := func(s fsm.State, c fsm.Command) (fsm.State, error) {
		c.Node = "n4"

		return s.Apply(c)
	}
	guardCommand := func(g fsm.Guard) fsm.Command {
		return fsm.Command{Kind: fsm.KindGuard, Boot: g.Boot, TTLMS: g.TTLMS}
	}
	deadCommand := func(g fsm.Guard) fsm.Command {
		return fsm.Command{Kind: fsm.KindDead, Boot: g.Boot, TTLMS: g.TTLMS}
	}

	s, err := apply(formed(t), guardCommand(firstBoot))
	require.NoError(t, err)

	_, err = apply(s, deadCommand(secondBoot))
	require.ErrorIs(t, err, fsm.ErrStaleObservation, "decided for another boot")
	_, err = apply(s, deadCommand(fsm.Guard{Boot: "b1", TTLMS: 1}))
	require.ErrorIs(t, err, fsm.ErrStaleObservation, "decided for a shorter guard")

	for _, malformed := range []fsm.Guard{{TTLMS: 1}, {Boot: "b1", TTLMS: -1}, {Boot: "b1", TTLMS: fsm.MaxGuard.Milliseconds() + 1}} {
		_, err = apply(s, guardCommand(malformed))
		require.ErrorIs(t, err, fsm.ErrMalformed)
	}

	dead, err := apply(s, deadCommand(firstBoot))
	require.NoError(t, err)
	require.True(t, dead.IsDead("n4"))
	require.False(t, s.IsDead("n4"), "the previous state must not be modified")

	for _, g := range []fsm.Guard{firstBoot, {Boot: "b1"}} {
		_, err = apply(dead, guardCommand(g))
		require.ErrorIs(t, err, fsm.ErrDead, "in the dead boot")
	}

	for _, g := range []fsm.Guard{secondBoot, {Boot: "b2"}} {
		back, err := apply(dead, guardCommand(g))
		require.NoError(t, err)
		require.False(t, back.IsDead("n4"))
	}
}
