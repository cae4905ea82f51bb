package history

import (
	"cmp"
	"fmt"
	"slices"
)

// lockInterval is an interval in which a client certainly held the lock.
type lockInterval struct {
	client   string
	from, to int64
}

// CheckLocks returns the cases in which two clients held the shared lock at the same time. A client holds the lock
// from the acknowledgement until it unlocks, or until its last recorded operation, because the exit of the client or
// of its machine releases the lock.
func CheckLocks(ops []Op) []string {
	all := lockIntervals(ops)
	slices.SortFunc(all, func(a, b lockInterval) int { return cmp.Compare(a.from, b.from) })

	var violations []string

	for i := 1; i < len(all); i++ {
		before, lock := all[i-1], all[i]
		if lock.from < before.to && lock.client != before.client {
			violations = append(violations, fmt.Sprintf("%s acquired the shared lock while %s held it", lock.client, before.client))
		}

		// Compare the next interval with the one that ends later.
		if before.to > lock.to {
			all[i] = before
		}
	}

	return violations
}

// lockIntervals returns the intervals of all clients.
func lockIntervals(ops []Op) []lockInterval {
	var all []lockInterval

	// since is when each client acquired the lock, and lastSeen the latest time at which it was certainly running.
	since, lastSeen := map[string]int64{}, map[string]int64{}

	end := func(client string) {
		if from, has := since[client]; has && from < lastSeen[client] {
			all = append(all, lockInterval{client, from, lastSeen[client]})
		}

		delete(since, client)
	}

	for _, op := range ops {
		lastSeen[op.Client] = op.Start - reportDelay.Nanoseconds()

		switch op.Kind {
		case Lock:
			if op.Applied {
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
