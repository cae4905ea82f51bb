package history

import (
	"cmp"
	"fmt"
	"slices"
)

// lockInterval is an interval in which a client certainly held the lock.
type held struct {
	client   string
	from, to int64
}

// CheckLocks returns the cases in which two clients held the shared lock at the same time. A client holds the lock
// from the acknowledgement until it unlocks, or until its last recorded operation, because the exit of the client or
// of its machine releases the lock.
func Locks(ops []Op) []string {
	all := holds(ops)
	slices.SortFunc(all, func(a, b held) int { return cmp.Compare(a.from, b.from) })

	var wrong []string

	for i := 1; i < len(all); i++ {
		before, lock := all[i-1], all[i]
		if lock.from < before.to && lock.client != before.client {
			wrong = append(wrong, fmt.Sprintf("%s acquired the shared lock while %s held it", lock.client, before.client))
		}

		// Compare the next interval with the one that ends later.
		if before.to > lock.to {
			all[i] = before
		}
	}

	return wrong
}

// lockIntervals returns the intervals of all clients.
func holds(ops []Op) []held {
	var all []held

	// since is when each client acquired the lock, and lastSeen the latest time at which it was certainly running.
	since, there := map[string]int64{}, map[string]int64{}

	end := func(client string) {
		if from, has := since[client]; has && from < there[client] {
			all = append(all, held{client, from, there[client]})
		}

		delete(since, client)
	}

	for _, op := range ops {
		there[op.Client] = op.Start - late.Nanoseconds()

		switch op.Kind {
		case Lock:
			if op.Took {
				since[op.Client] = op.End
			}
		case Unlock:
			end(op.Client)
		}
	}

	for client := range since {
		end(client)
	}

	return all
}
