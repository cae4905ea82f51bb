package faults

import (
	"slices"
	"time"
)

// Setup is the lab and the replication engine that a plan is for. The zero value is QEMU with DRBD.
type Setup struct{ Native, Raft bool }

// Needs is a set of conditions that a Setup must meet for a round.
type Needs uint8

const (
	// needsQEMU marks faults of the kernel and the clock, which native nodes share with the host, and rounds that take
	// a minute or more in any lab.
	needsQEMU Needs = 1 << iota
	needsNative
	needsDRBD
	needsRaft
	// needsReplicaDisk marks faults of a disk that holds only metadata. In QEMU, the raft engine shares the chunk disk.
	needsReplicaDisk
)

// kindNeeds are the conditions of the kinds that not every Setup has.
var kindNeeds = map[Kind]Needs{
	MasterOOM: needsQEMU, PausedMinute: needsQEMU,
	ClockAhead: needsQEMU, ClockBehind: needsQEMU, ClockLost: needsQEMU,
	DiskStalled: needsReplicaDisk, WriteErrors: needsReplicaDisk, DiskReplaced: needsReplicaDisk, DiskFull: needsReplicaDisk,
	DiskSlow: needsNative,
	// A raft cluster of the lab has no metalogger.
	MetaloggerKilled: needsDRBD, MetaloggerStopped: needsDRBD,
	// A running Raft voter reads nothing from its disk.
	ReadErrors: needsDRBD, DiskLies: needsDRBD,
	AwaitVerified: needsDRBD, AwaitMismatch: needsDRBD, AwaitVerifying: needsDRBD,
	LogTorn: needsRaft, LogCorrupted: needsRaft, ChangelogTorn: needsRaft, ChangelogCorrupted: needsRaft,
}

// needing returns the round with further conditions.
func (r Round) needing(needs Needs) Round {
	r.Needs |= needs

	return r
}

// supports reports whether the round can run in the setup.
func (s Setup) supports(round Round) bool {
	needs := round.Needs
	for _, f := range round.Faults {
		needs |= kindNeeds[f.Kind]
	}

	return needs&^s.meets() == 0
}

// meets returns the conditions that the setup meets. The native lab has no DRBD.
func (s Setup) meets() Needs {
	switch {
	case s.Native:
		return needsNative | needsRaft | needsReplicaDisk
	case s.Raft:
		return needsQEMU | needsRaft
	default:
		return needsQEMU | needsDRBD | needsReplicaDisk
	}
}

// nativeSpeedup is how much sooner a native cluster reacts to a fault than an emulated one.
const nativeSpeedup = 4

// scaled converts a time that suits an emulated cluster.
func (s Setup) scaled(d time.Duration) time.Duration {
	if s.Native {
		return d / nativeSpeedup
	}

	return d
}

// adapt converts a round, which is written for QEMU and DRBD's roles, to the setup.
func (s Setup) adapt(round Round) Round {
	round.Gap, round.Hold, round.Pause = s.scaled(round.Gap), s.scaled(round.Hold), s.scaled(round.Pause)

	if !s.Raft {
		return round
	}

	round.Faults = withFollowers(round.Faults)

	if f := round.Faults[0]; len(round.Faults) == 1 && sparesQuorum(f) {
		round.Failovers = NoFailover
	}

	return round
}

// sparesQuorum reports whether the fault leaves the active node in contact with a healthy voter.
func sparesQuorum(f Fault) bool {
	return !slices.Contains(f.On, Active) && (len(f.On) == 1 || f.Kind != PowerCut)
}

// withFollowers renames the standby and the witness in the order of their first appearance. Both are alike with the
// raft engine, so rounds that only exchange the two become equal.
func withFollowers(faults []Fault) []Fault {
	names, unused := map[Role]Role{Active: Active}, []Role{Follower, OtherFollower}
	renamed := slices.Clone(faults)

	for i, f := range faults {
		renamed[i].On = slices.Clone(f.On)

		for j, role := range f.On {
			if names[role] == "" {
				names[role], unused = unused[0], unused[1:]
			}

			renamed[i].On[j] = names[role]
		}
	}

	return renamed
}

// pick returns the rounds that the setup supports, adapted to it and without duplicates.
func (s Setup) pick(rounds []Round) []Round {
	var picked []Round

	for _, round := range rounds {
		adapted := s.adapt(round)
		same := func(r Round) bool { return r.String() == adapted.String() && r.Hold == adapted.Hold }

		if s.supports(round) && !slices.ContainsFunc(picked, same) {
			picked = append(picked, adapted)
		}
	}

	return picked
}
