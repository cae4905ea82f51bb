package faults

import (
	"slices"
	"time"
)

// The catalogue contains every single fault on each machine that it applies to, a power cut in each step of the
// multi-step operations, and sequences of faults whose order matters. `make test-faults` makes one pass over it. FROM=
// and the report refer to rounds by their position.

// Catalogue returns all rounds of the setup. New rounds go last, so that the others keep their positions.
func Catalogue(setup Setup) []Round {
	return setup.pick(slices.Concat(Singles(), Steps(), Sequences(), Absences(), Services(), Voters()))
}

var (
	anyOne     = [][]Role{{Active}, {Standby}, {Witness}}
	anyPair    = [][]Role{{Active, Standby}, {Active, Witness}, {Standby, Witness}}
	replicas   = [][]Role{{Active}, {Standby}}
	activeOnly = [][]Role{{Active}}
	// directions are the ordered pairs of machines.
	directions = append(slices.Clone(anyPair), []Role{Standby, Active}, []Role{Witness, Active}, []Role{Witness, Standby})
)

// entry is a fault, the machines that it is injected on, and its duration.
type entry struct {
	kind Kind
	on   [][]Role
	hold time.Duration
}

// expectedEvents are the events by which antlerd on the affected machine shows that it handled a fault. The event is
// required if the cluster was healthy before the fault.
var expectedEvents = map[Kind]string{
	MasterKilled: "metadata.master-stopped",
	// The kernel logs the OOM kill on the same console, and may corrupt antlerd's line about the exit.
	MasterOOM:     "metadata.master-answering",
	MasterStopped: "metadata.master-silent",
	AntlerdKilled: "node.started",
	WriteErrors:   "replication.io-error",
	ReadErrors:    "replication.io-error",
	DiskReplaced:  "replication.resync-started",
	DiskFull:      "metadata.full",
	ClockBehind:   "clock.set",
	ClockLost:     "clock.set",
}

// drbdEvents are those of expectedEvents that are required only with DRBD. With the raft engine, another node may take
// over first.
var drbdEvents = []string{"replication.io-error", "replication.resync-started", "metadata.full"}

// longHold is longer than a failover, so that all consequences of a fault occur.
const longHold = 12 * time.Second

// watchdogHold is longer than the timeout after which the watchdog resets the machine.
const watchdogHold = 20 * time.Second

var singles = []entry{
	{PowerCut, slices.Concat(anyOne, anyPair, [][]Role{{Active, Standby, Witness}}), longHold},
	{LinkCut, anyPair, longHold},
	{OneWay, directions, longHold},
	{Isolated, anyOne, longHold},
	{Delay, anyPair, longHold},
	{Loss, anyPair, longHold},
	{HeavyLoss, anyPair, longHold},
	{Reorder, anyPair, longHold},
	{MasterKilled, activeOnly, longHold},
	{MasterStopped, activeOnly, longHold},
	{MasterOOM, activeOnly, longHold},
	{ChunkserverKilled, anyOne, longHold},
	{ChunkserverStopped, anyOne, longHold},
	{AntlerdKilled, anyOne, longHold},
	{AntlerdStopped, anyOne, watchdogHold},
	{ContainerdKilled, anyOne, longHold},
	{ContainerdStopped, anyOne, longHold},
	{Paused, anyOne, time.Second},
	{PausedLong, anyOne, time.Second},
	{PausedMinute, anyOne, time.Second},
	{DiskStalled, replicas, 5 * time.Second},
	{DiskStalled, replicas, time.Minute},
	{WriteErrors, replicas, longHold},
	{ReadErrors, replicas, longHold},
	{DiskReplaced, replicas, longHold},
	{DiskFull, activeOnly, longHold},
	// If another node's clock is ahead, the cluster neither follows nor corrects it. The status shows a warning.
	{ClockAhead, activeOnly, longHold},
	{ClockBehind, anyOne, longHold},
	{ClockLost, anyOne, longHold},
}

// Singles returns the rounds with one fault.
func Singles() []Round { return expand(singles) }

// Services returns the rounds that kill and stop the processes that Singles leaves out.
func Services() []Round {
	standby := [][]Role{{Standby}}

	return expand([]entry{
		{FollowerKilled, standby, time.Second},
		{FollowerStopped, standby, longHold},
		{MetaloggerKilled, standby, time.Second},
		{MetaloggerStopped, standby, longHold},
		{MountKilled, replicas, time.Second},
		{MountStopped, replicas, longHold},
	})
}

// expand returns a round for each fault and each of its sets of machines.
func expand(entries []entry) []Round {
	var rounds []Round

	for _, e := range entries {
		for _, roles := range e.on {
			rounds = append(rounds, alone(on(e.kind, roles...), e.hold))
		}
	}

	return rounds
}

// Absences returns the rounds in which a client is disconnected for longer than MooseFS's own timeouts.
func Absences() []Round {
	away := func(hold time.Duration) Round {
		return alone(on(Isolated, Witness), hold).needing(needsQEMU)
	}

	return []Round{away(4 * time.Minute), away(20 * time.Minute)}
}

// The events of a node that takes over, and of one that hands over, in order.
var (
	takeoverSteps = []string{
		"authority.granted", "replication.promoted", "metadata.mounted", "metadata.master-started",
		"metadata.master-answering", "metadata.clients-admitted", "address.announced",
	}
	handoverSteps = []string{
		"metadata.saving", "metadata.saved", "address.removed", "metadata.master-stopped", "metadata.unmounted", "replication.demoted", "authority.released",
	}
)

// distinctSteps are the steps that a fault can hit with the raft engine. The others follow them within milliseconds,
// or do not occur.
var distinctSteps = []string{"authority.granted", "metadata.master-answering", "address.removed", "authority.released"}

// Steps returns the rounds that cut the power in each step of a takeover, of a switchover (on either side) and of a
// resync. Nodes stay powered off until every fault of the round has been injected.
func Steps() []Round {
	var rounds []Round

	for _, step := range takeoverSteps {
		rounds = append(rounds, sequence(on(PowerCut, Active), at(step, PowerCut, Standby)), sequence(on(Switchover, Standby), at(step, PowerCut, Standby)))
	}

	for _, step := range handoverSteps {
		cut := at(step, PowerCut, Active)
		if step == "metadata.saving" {
			cut.Before = "metadata.saved"
		}

		rounds = append(rounds, sequence(on(Switchover, Standby), cut))
	}

	// The target becomes unreachable during the switchover, which is aborted. The active node keeps serving.
	for _, step := range handoverSteps[:2] {
		rounds = append(rounds, longSequence(on(Switchover, Standby), at(step, LinkCut, Active, Standby)))
	}

	// The resync of a blank disk takes long enough to inject a fault during it.
	blank := []Fault{on(DiskReplaced, Standby), on(PowerOn, Standby)}
	resync := func(faults ...Fault) Round { return sequence(slices.Concat(blank, faults)...) }

	rounds = append(rounds,
		resync(duringResync(PowerCut, Active)),
		resync(duringResync(PowerCut, Standby)),
		resync(duringResync(PowerCut, Standby, Active), on(PowerOn, Standby, Active), beforeResyncEnd(on(PowerCut, Standby, Active))),
		// Only the half-synced replica is available, and it holds no usable metadata.
		resync(duringResync(PowerCut, Standby, Active), on(PowerOn, Standby), on(ExpectOutage)),
	)

	for i, round := range rounds {
		if !slices.ContainsFunc(round.Faults, func(f Fault) bool { return slices.Contains(distinctSteps, f.At) }) {
			rounds[i] = round.needing(needsDRBD)
		}
	}

	return rounds
}

// Sequences returns the rounds in which the order of the faults matters.
func Sequences() []Round {
	var rounds []Round

	all := []Role{Active, Standby, Witness}

	// The nodes return one after another, the last one only after service has resumed.
	for _, first := range all {
		for _, second := range all {
			if first != second {
				rounds = append(rounds, sequence(on(PowerCut, all...), on(PowerOn, first), on(PowerOn, second), on(AwaitActive)))
			}
		}
	}

	return append(rounds,
		// A disk that lost writes must be repaired before it serves. On the active node, DRBD resyncs all recently
		// written blocks. On the standby, only an online verify finds the loss. If a verify is interrupted, DRBD
		// resyncs the mismatches found so far, and the next verify must start from the beginning.
		sequence(on(AwaitVerified), on(DiskLies, Active), on(PowerCut, Active), on(PowerOn, Active), on(AwaitVerified), on(PowerCut, Standby), on(AwaitActive)),
		sequence(on(AwaitVerified), on(DiskLies, Standby), on(AwaitWrites), on(PowerCut, Standby), on(PowerOn, Standby), on(AwaitMismatch), on(AwaitVerified), on(PowerCut, Active), on(AwaitActive)),
		sequence(on(AwaitVerified), on(DiskLies, Standby), on(AwaitWrites), on(PowerCut, Standby), on(PowerOn, Standby), on(AwaitVerifying),
			on(PowerCut, Standby), on(PowerOn, Standby), on(AwaitVerified), on(PowerCut, Active), on(AwaitActive)),
		// A node whose clock is ahead becomes active, and the others then follow its clock.
		sequence(on(ClockAhead, Standby), on(PowerCut, Active), on(AwaitActive)),
		// A board without a real-time clock becomes active, or no board has one.
		sequence(on(ClockLost, Standby), on(PowerOn, Standby), on(AwaitHealthy), on(PowerCut, Active), on(AwaitActive)),
		sequence(on(ClockLost, Active), on(ClockLost, Standby), on(ClockLost, Witness)),
		longSequence(on(LinkCut, Active, Standby), on(PowerCut, Witness)),
		longSequence(on(LinkCut, Active, Standby), on(Isolated, Witness)),
		// A node that was isolated becomes active only after it has caught up.
		longSequence(on(Isolated, Standby), on(Heal), on(AwaitHealthy), on(Isolated, Active), on(AwaitActive), on(Heal), on(Isolated, Standby)),
		// The witness switches sides, to a replica that lacks the writes acknowledged without it.
		longSequence(on(LinkCut, Active, Standby), on(LinkCut, Standby, Witness), on(Heal, Standby, Witness), on(LinkCut, Active, Witness), on(ExpectOutage)).needing(needsDRBD),
	)
}

// alone returns a round with one fault.
func alone(f Fault, hold time.Duration) Round {
	return Round{Faults: []Fault{f}, Hold: hold, Settle: true}
}

// sequence returns a round whose faults are a few seconds apart.
func sequence(faults ...Fault) Round {
	return Round{Faults: faults, Gap: 3 * time.Second, Hold: 3 * time.Second, Settle: true}
}

// longSequence returns a sequence that is held long enough for a failover.
func longSequence(faults ...Fault) Round {
	round := sequence(faults...)
	round.Hold = longHold

	return round
}

func on(kind Kind, roles ...Role) Fault { return Fault{Kind: kind, On: roles} }

func at(event string, kind Kind, roles ...Role) Fault { return Fault{Kind: kind, On: roles, At: event} }

// duringResync returns a fault that is injected during a resync.
func duringResync(kind Kind, roles ...Role) Fault {
	return beforeResyncEnd(at("replication.resync-started", kind, roles...))
}

// beforeResyncEnd requires that the fault is injected before the resync finishes.
func beforeResyncEnd(f Fault) Fault {
	f.Before = "replication.resync-finished"

	return f
}
