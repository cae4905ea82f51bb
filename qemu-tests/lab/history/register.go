package history

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
)

// access is a Put or a Get as input to the checker.
type access struct {
	put   bool
	value string
}

// registerModel models the shared file, whose content is the value of the last Put.
var registerModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		call := input.(access)

		return call.put || state == call.value, call.value
	},
}

// CheckRegister checks that all clients' reads and writes of the shared file are linearizable. Every put has a unique
// value and takes effect at most once, because each renames its own file. It returns the violations, and whether the
// check finished before its timeout.
func CheckRegister(ops []Op) (violations []string, decided bool) {
	puts := map[string]bool{"": true}
	// read is the earliest time at which a read of each value returned.
	read := map[string]int64{}

	for _, op := range ops {
		switch {
		case op.Kind == Put:
			puts[op.Hash] = true
		case op.Kind == Get && op.Acknowledged():
			if first, known := read[op.Hash]; !known || op.End < first {
				read[op.Hash] = op.End
			}
		}
	}

	var calls []porcupine.Operation

	for _, op := range ops {
		call := porcupine.Operation{Input: access{op.Kind == Put, op.Hash}, Call: op.Start - reportDelay.Nanoseconds(), Return: op.End}

		switch {
		case op.Kind == Get && op.Acknowledged() && !puts[op.Hash]:
			violations = append(violations, fmt.Sprintf("%s read %s from the shared file, which no client wrote", op.Client, op.Hash))
		case (op.Kind == Put || op.Kind == Get) && op.Acknowledged():
			calls = append(calls, call)
		case op.Kind == Put && read[op.Hash] != 0:
			// The put was not acknowledged, but it took effect. An unacknowledged put that was never read can be
			// ignored.
			call.Return = max(call.Call, read[op.Hash])
			calls = append(calls, call)
		}
	}

	violations = append(violations, nonMonotonicReads(ops)...)

	result := porcupine.CheckOperationsTimeout(registerModel, calls, checkTimeout)
	if result == porcupine.Illegal {
		violations = append(violations, fmt.Sprintf("the results of %d puts and gets of the shared file are not linearizable", len(calls)))
	}

	return violations, result != porcupine.Unknown
}

// nonMonotonicReads finds clients that read a value again after they saw it replaced. It uses no timestamps, so it
// also detects violations shorter than reportDelay.
func nonMonotonicReads(ops []Op) []string {
	var violations []string

	// known lists the values that each client has seen, in order.
	known := map[string][]string{}

	for _, op := range ops {
		if op.Kind != Put && op.Kind != Get || !op.Acknowledged() {
			continue
		}

		values := known[op.Client]
		if i := slices.Index(values, op.Hash); i >= 0 && i < len(values)-1 {
			violations = append(violations, fmt.Sprintf("%s read %s in the shared file again, after %s", op.Client, op.Hash, values[len(values)-1]))
		} else if i < 0 {
			known[op.Client] = append(values, op.Hash)
		}
	}

	return violations
}
