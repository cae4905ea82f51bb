package faults

import (
	"slices"
	"time"
)

// The catalogue is every fault alone, on each machine that it makes sense for, power cuts
// in each step of what goes on in several, and faults whose order counts: `make
// test-faults` makes one pass over it.

// Catalogue is all of it, what takes long at the end.
func Catalogue() []Round { return slices.Concat(Singles(), Steps(), Orders(), Absences()) }

var (
	anyOne   = [][]Role{{Serving}, {Standby}, {Witness}}
	anyPair  = [][]Role{{Serving, Standby}, {Serving, Witness}, {Standby, Witness}}
	replicas = [][]Role{{Serving}, {Standby}}
	serving  = [][]Role{{Serving}}
	// ways are the directions between them.
	ways = append(slices.Clone(anyPair), []Role{Standby, Serving}, []Role{Witness, Serving}, []Role{Witness, Standby})
)

// entry is a fault, the machines that it is tried on, and how long it lasts.
type entry struct {
	kind Kind
	on   [][]Role
	hold time.Duration
}

// signs are the events of a machine by which antlerd tells that it has met the fault. In a
// cluster that was whole before, it must.
var signs = map[Kind]string{
	MasterKilled: "metadata.master-stopped",
	// Of its end the kernel tells on the same console, perhaps in the middle of antlerd's line.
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

// Longer than a failover takes, so that what follows from a fault has followed.
const long = 12 * time.Second

// Longer than the watchdog waits, which resets the machine.
const untilReset = 20 * time.Second

var singles = []entry{
	{PowerCut, slices.Concat(anyOne, anyPair, [][]Role{{Serving, Standby, Witness}}), long},
	{LinkCut, anyPair, long},
	{OneWay, ways, long},
	{Isolated, anyOne, long},
	{Delay, anyPair, long},
	{Loss, anyPair, long},
	{HeavyLoss, anyPair, long},
	{Disorder, anyPair, long},
	{MasterKilled, serving, long},
	{MasterStopped, serving, long},
	{MasterOOM, serving, long},
	{ChunkserverKilled, anyOne, long},
	{ChunkserverStopped, anyOne, long},
	{AntlerdKilled, anyOne, long},
	{AntlerdStopped, anyOne, untilReset},
	{ContainerdKilled, anyOne, long},
	{ContainerdStopped, anyOne, long},
	{Paused, anyOne, time.Second},
	{PausedLong, anyOne, time.Second},
	{PausedMinute, anyOne, time.Second},
	{DiskStalled, replicas, 5 * time.Second},
	{DiskStalled, replicas, time.Minute},
	{WriteErrors, replicas, long},
	{ReadErrors, replicas, long},
	{DiskReplaced, replicas, long},
	{DiskFull, serving, long},
	// Nobody follows another node that is ahead, nor puts it back: status warns of it.
	{ClockAhead, serving, long},
	{ClockBehind, anyOne, long},
	{ClockLost, anyOne, long},
}

// Singles are rounds of one fault.
func Singles() []Round {
	var rounds []Round

	for _, e := range singles {
		for _, on := range e.on {
			rounds = append(rounds, Round{Faults: []Fault{{Kind: e.kind, On: on}}, Hold: e.hold, Settle: true})
		}
	}

	return rounds
}

// Absences are a client that is away for longer than MooseFS's own patience with it.
func Absences() []Round {
	away := func(hold time.Duration) Round {
		return Round{Faults: []Fault{on(Isolated, Witness)}, Hold: hold, Settle: true}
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

// Steps are power cuts in the steps of a takeover, of a switchover on both sides and of a
// resync. What is off has its power back only when all that is to happen has.
func Steps() []Round {
	var rounds []Round

	for _, step := range takeoverSteps {
		rounds = append(rounds, sequence(on(PowerCut, Serving), at(step, PowerCut, Standby)), sequence(on(Switchover, Standby), at(step, PowerCut, Standby)))
	}

	for _, step := range handoverSteps {
		cut := at(step, PowerCut, Serving)
		if step == "metadata.saving" {
			cut.Before = "metadata.saved"
		}

		rounds = append(rounds, sequence(on(Switchover, Standby), cut))
	}

	// Whom it is for is lost in the middle of it: then the switchover is called off, and who served goes on.
	for _, step := range handoverSteps[:2] {
		rounds = append(rounds, lasting(on(Switchover, Standby), at(step, LinkCut, Serving, Standby)))
	}

	// A blank disk takes as long as it has to be in the middle of it.
	blank := []Fault{on(DiskReplaced, Standby), on(PowerOn, Standby)}
	resync := func(faults ...Fault) Round { return sequence(slices.Concat(blank, faults)...) }

	return append(rounds,
		resync(amid(PowerCut, Serving)),
		resync(amid(PowerCut, Standby)),
		resync(amid(PowerCut, Standby, Serving), on(PowerOn, Standby, Serving), unfinished(on(PowerCut, Standby, Serving))),
		// What was half copied is all there is, and no metadata.
		resync(amid(PowerCut, Standby, Serving), on(PowerOn, Standby), on(Unserved)),
	)
}

// Orders are faults whose order counts.
func Orders() []Round {
	var rounds []Round

	all := []Role{Serving, Standby, Witness}

	// All come back after another, and the last one late.
	for _, first := range all {
		for _, second := range all {
			if first != second {
				rounds = append(rounds, sequence(on(PowerCut, all...), on(PowerOn, first), on(PowerOn, second), on(Served)))
			}
		}
	}

	return append(rounds,
		// What a disk has forgotten it must have again before it is served from. The serving
		// node's gets all that it had written to lately from DRBD; the other's nothing, if
		// not by being compared. What a comparison finds before it is cut off DRBD copies, and
		// the next one has to begin anew.
		sequence(on(Compared), on(DiskLies, Serving), on(PowerCut, Serving), on(PowerOn, Serving), on(Compared), on(PowerCut, Standby), on(Served)),
		sequence(on(Compared), on(DiskLies, Standby), on(Written), on(PowerCut, Standby), on(PowerOn, Standby), on(Differed), on(Compared), on(PowerCut, Serving), on(Served)),
		sequence(on(Compared), on(DiskLies, Standby), on(Written), on(PowerCut, Standby), on(PowerOn, Standby), on(Comparing),
			on(PowerCut, Standby), on(PowerOn, Standby), on(Compared), on(PowerCut, Serving), on(Served)),
		// One that is ahead serves next, and is followed then.
		sequence(on(ClockAhead, Standby), on(PowerCut, Serving), on(Served)),
		// A board without a clock serves next, or all are such boards.
		sequence(on(ClockLost, Standby), on(PowerOn, Standby), on(Whole), on(PowerCut, Serving), on(Served)),
		sequence(on(ClockLost, Serving), on(ClockLost, Standby), on(ClockLost, Witness)),
		lasting(on(LinkCut, Serving, Standby), on(PowerCut, Witness)),
		lasting(on(LinkCut, Serving, Standby), on(Isolated, Witness)),
		// One that has been away serves only once it has caught up.
		lasting(on(Isolated, Standby), on(Heal), on(Whole), on(Isolated, Serving), on(Served), on(Heal), on(Isolated, Standby)),
		// The witness changes sides, to a replica that lacks what was acknowledged without it.
		lasting(on(LinkCut, Serving, Standby), on(LinkCut, Standby, Witness), on(Heal, Standby, Witness), on(LinkCut, Serving, Witness), on(Unserved)),
	)
}

// sequence of faults, some seconds apart.
func sequence(faults ...Fault) Round {
	return Round{Faults: faults, Gap: 3 * time.Second, Hold: 3 * time.Second, Settle: true}
}

// lasting is a sequence that goes on for as long as a failover would take.
func lasting(faults ...Fault) Round {
	round := sequence(faults...)
	round.Hold = long

	return round
}

func on(kind Kind, roles ...Role) Fault { return Fault{Kind: kind, On: roles} }

func at(event string, kind Kind, roles ...Role) Fault { return Fault{Kind: kind, On: roles, At: event} }

// amid a resync.
func amid(kind Kind, roles ...Role) Fault {
	return unfinished(at("replication.resync-started", kind, roles...))
}

// unfinished: the resync must not be over by then.
func unfinished(f Fault) Fault {
	f.Before = "replication.resync-finished"

	return f
}
