package history

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// A shared name, which all clients claim (exclusive create) and release (unlink), is a register with two values. It
// must be linearizable: there is one order of all calls, each placed between its start and its end, in which every
// result is correct. Porcupine searches for that order.

// reportDelay is the longest time from the start of a call until the host receives its record.
const reportDelay = time.Second

// minRetryTime is the shortest duration of a call that MooseFS retries, because it has to reconnect first.
const minRetryTime = 100 * time.Millisecond

// checkTimeout bounds the linearizability check of one object, which is undecided after that.
const checkTimeout = 20 * time.Second

// claim is one call as input to the checker. An indeterminate call has no result, and may or may not have taken
// effect.
type claim struct{ release, indeterminate bool }

// nameModel models a name that either exists or does not.
var nameModel = porcupine.NondeterministicModel{
	Init: func() []any { return []any{false} },
	Step: func(state, input, output any) []any {
		there, call := state.(bool), input.(claim)
		after := !call.release

		switch {
		case call.indeterminate:
			return []any{there, after}
		// The call took effect, so the state must have been the opposite before.
		case output.(bool) && there != after:
			return []any{after}
		case !output.(bool) && there == after:
			return []any{there}
		}

		return nil
	},
	Equal: func(a, b any) bool { return a == b },
}

// CheckClaims checks that the results of all clients' operations on the shared names are linearizable. It returns the
// violations, and the number of names whose check timed out.
//
// MooseFS retries a request whose response was lost with the master. A call during a fault may therefore have been
// executed twice, and a failed call at any time or never.
func CheckClaims(ops []Op, faults ...Window) (violations []string, undecided int) {
	names := map[string][]porcupine.Operation{}

	for _, op := range ops {
		if op.Kind != Claim && op.Kind != Release {
			continue
		}

		names[op.Path] = append(names[op.Path], op.claims(faults)...)
	}

	for _, name := range slices.Sorted(maps.Keys(names)) {
		switch porcupine.CheckOperationsTimeout(nameModel.ToModel(), names[name], checkTimeout) {
		case porcupine.Illegal:
			violations = append(violations, fmt.Sprintf("%s: the results of %d claims and releases are not linearizable", name, len(names[name])))
		case porcupine.Unknown:
			undecided++
		}
	}

	return violations, undecided
}

// claims converts a call into the operations that it may have performed on the register.
func (o Op) claims(faults []Window) []porcupine.Operation {
	called := porcupine.Operation{
		Input: claim{release: o.Kind == Release}, Output: o.Applied, Call: o.Start - reportDelay.Nanoseconds(), Return: o.End,
	}
	again := called
	again.Input = claim{release: o.Kind == Release, indeterminate: true}

	switch {
	case !o.Acknowledged():
		again.Return = math.MaxInt64

		return []porcupine.Operation{again}
	case o.overlaps(faults) && o.End-o.Start >= minRetryTime.Nanoseconds():
		return []porcupine.Operation{called, again}
	}

	return []porcupine.Operation{called}
}
