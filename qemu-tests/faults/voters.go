package faults

import "time"

// These rounds test what a Raft voter depends on: a stable link, its disk, and intact files.

// Voters returns the rounds with slow or full disks, damaged files, and flapping links.
func Voters() []Round {
	rounds := []Round{
		alone(on(DiskSlow, Active), longHold),
		alone(on(DiskSlow, Standby), longHold),
		// DRBD's standby has no file system of its own.
		alone(on(DiskFull, Standby), longHold).needing(needsRaft),
	}

	// The node then serves, so that the read-back checks what it made of its files.
	for _, kind := range []Kind{LogTorn, LogCorrupted, ChangelogTorn, ChangelogCorrupted} {
		for _, role := range []Role{Active, Standby} {
			rounds = append(rounds, sequence(on(kind, role), on(PowerOn, role), on(AwaitHealthy), on(Activate, role)))
		}
	}

	return append(rounds,
		sequence(
			on(StoreDamaged, Witness), on(PowerOn, Witness), on(AwaitVoteLost, Witness),
			on(StoreEmptied, Witness), on(PowerOn, Witness), on(AwaitVoteLost, Witness),
		).costing(NoFailover),
		// A follower that lacks acknowledged changes must catch up from the other one before either serves.
		longSequence(on(Isolated, Standby), on(PowerCut, Active), on(Heal), on(AwaitActive)).needing(needsRaft),
		alone(on(Flapping, Active), time.Second).costing(OneFailover),
		alone(on(Flapping, Standby), time.Second).costing(NoFailover),
	)
}

// costing returns the round with the number of failovers that it must cause.
func (r Round) costing(failovers Failovers) Round {
	r.Failovers = failovers

	return r
}
