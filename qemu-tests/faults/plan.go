// Package faults tests the failover guarantees by injecting faults into a cluster under load, in either lab, from
// a catalogue or in seeded random sequences. A plan is data, and depends only on the seed. The runner executes it, and
// checks the responses that every client received against the final state.
package faults

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Role identifies a machine by its role at the time of the fault.
type Role string

// The roles of the three machines. ONLY= is matched against these values.
const (
	Active  Role = "serving"
	Standby Role = "standby"
	Witness Role = "witness"
	// With the raft engine, these two replace Standby and Witness: see Setup.
	Follower      Role = "follower"
	OtherFollower Role = "other follower"
)

// Kind is a kind of fault. ONLY= is matched against its value.
type Kind string

// The faults that the lab can inject.
const (
	// PowerCut cuts the power of all the fault's machines at once.
	PowerCut Kind = "power cut"
	// LinkCut cuts the link between two machines, OneWay only from the first to the second, and Isolated cuts all
	// links of one machine.
	LinkCut  Kind = "link cut"
	OneWay   Kind = "one-way cut"
	Isolated Kind = "isolated"
	// Delay, Loss and HeavyLoss apply to the link between two machines, in both directions.
	Delay     Kind = "200 ms delay"
	Loss      Kind = "20 % loss"
	HeavyLoss Kind = "50 % loss"
	// The Killed kinds send SIGKILL. The Stopped kinds send SIGSTOP, and resume the process at the end of the round,
	// except for mfsmaster, which antlerd replaces.
	MasterKilled       Kind = "mfsmaster killed"
	MasterStopped      Kind = "mfsmaster stopped"
	MasterOOM          Kind = "mfsmaster killed when out of memory"
	ChunkserverKilled  Kind = "mfschunkserver killed"
	ChunkserverStopped Kind = "mfschunkserver stopped"
	AntlerdKilled      Kind = "antlerd killed"
	AntlerdStopped     Kind = "antlerd stopped"
	ContainerdKilled   Kind = "containerd killed"
	ContainerdStopped  Kind = "containerd stopped"
	FollowerKilled     Kind = "follower mfsmaster killed"
	FollowerStopped    Kind = "follower mfsmaster stopped"
	MetaloggerKilled   Kind = "mfsmetalogger killed"
	MetaloggerStopped  Kind = "mfsmetalogger stopped"
	// MountKilled first ends the machine's client, whose open files would not survive.
	MountKilled  Kind = "mfsmount killed"
	MountStopped Kind = "mfsmount stopped"
	// Flapping isolates one machine and reconnects it several times.
	Flapping Kind = "link flaps"
	// Reorder also applies to a link. It reorders all frames and duplicates a tenth of them.
	Reorder Kind = "frames out of order and duplicated"
	// Paused pauses the whole machine for a second. The other two pause it for longer than any lease.
	Paused       Kind = "paused for 1 s"
	PausedLong   Kind = "paused for 10 s"
	PausedMinute Kind = "paused for 60 s"
	// DiskStalled makes the replica disk stop responding. WriteErrors and ReadErrors make it fail all requests of that
	// kind until the machine reboots. DiskReplaced cuts the power and installs a blank disk.
	DiskStalled  Kind = "replica disk stalled"
	WriteErrors  Kind = "replica disk fails to write"
	ReadErrors   Kind = "replica disk fails to read"
	DiskReplaced Kind = "replica disk replaced by a blank one"
	// DiskLies makes the disk lose acknowledged writes in the next power cut.
	DiskLies Kind = "replica disk lies"
	// DiskFull fills the replica's file system.
	DiskFull Kind = "replica full"
	// DiskSlow delays each flush of the replica disk.
	DiskSlow Kind = "replica disk slow"
	// These kinds cut the power, and leave the newest file of the Raft log or the changelog without its last bytes, or
	// with wrong bytes in its middle.
	LogTorn            Kind = "Raft log torn"
	LogCorrupted       Kind = "Raft log corrupted"
	ChangelogTorn      Kind = "changelog torn"
	ChangelogCorrupted Kind = "changelog corrupted"
	// StoreDamaged and StoreEmptied cut the power, and leave the voter's whole Raft store unreadable or missing.
	StoreDamaged Kind = "Raft store damaged"
	StoreEmptied Kind = "Raft store emptied"
	// ClockAhead and ClockBehind step the wall clock by a day and a half.
	ClockAhead  Kind = "clock steps ahead"
	ClockBehind Kind = "clock steps behind"
	// ClockLost cuts the power, and from then on the machine boots with its clock in the past.
	ClockLost Kind = "power cut of a board without a clock"
	// The remaining kinds are steps of a sequence rather than faults:
	//
	//   - Switchover requests a switchover.
	//   - Activate makes the machine the active node, and fails if it cannot.
	//   - PowerOn and Heal end a fault within the round. Heal applies to the link between two machines, or to all
	//     links.
	//   - AwaitActive waits until any available node is active.
	//   - ExpectOutage fails if a node is active after the last lease has expired.
	//   - AwaitHealthy waits until the cluster is healthy.
	//   - AwaitVoteLost waits until the status reports that the machine does not vote, and leaves it so for a while.
	//   - AwaitVerified waits until an online verify has passed since the replicas connected.
	//   - AwaitMismatch waits until an online verify finds a mismatch.
	//   - AwaitVerifying waits until an online verify is running.
	//   - AwaitWrites waits for enough acknowledged changes to fill whole blocks of the replica.
	Switchover     Kind = "switchover"
	Activate       Kind = "make active"
	AwaitVoteLost  Kind = "await lost vote"
	PowerOn        Kind = "power on"
	Heal           Kind = "links healed"
	AwaitActive    Kind = "await active node"
	ExpectOutage   Kind = "expect outage"
	AwaitHealthy   Kind = "await healthy"
	AwaitVerified  Kind = "await verify passed"
	AwaitMismatch  Kind = "await verify mismatch"
	AwaitVerifying Kind = "await verify running"
	AwaitWrites    Kind = "await writes"
)

// Fault is one fault of a round.
type Fault struct {
	Kind Kind
	// On are the affected machines. For a link, they are its two ends.
	On []Role
	// At is the event on the first machine that triggers the fault, or empty.
	At string
	// Before is an event that, on any machine, means that the fault was injected too late.
	Before string
}

// String describes the fault.
func (f Fault) String() string {
	on := make([]string, len(f.On))
	for i, role := range f.On {
		on[i] = string(role)
	}

	text := string(f.Kind)
	if len(on) > 0 {
		text = fmt.Sprintf("%s (%s)", f.Kind, strings.Join(on, ", "))
	}

	if f.At != "" {
		text += " at " + f.At
	}

	return text
}

// Round is a set of overlapping faults, and the recovery from them.
type Round struct {
	Faults []Fault
	// Gap is the time between the starts of the faults. Hold is the time from the last one until all are healed.
	Gap, Hold time.Duration
	// Settle waits until the cluster is healthy again. Otherwise the next round starts after Pause, during the
	// recovery.
	Settle bool
	Pause  time.Duration
	// Failovers is how many failovers the round must cause, if it starts and ends with a healthy cluster.
	Failovers Failovers
	// Needs are the round's conditions in addition to those of its kinds of fault.
	Needs Needs
}

// Failovers is an expected number of failovers.
type Failovers int

// The expected numbers of failovers.
const (
	AnyFailovers Failovers = iota
	NoFailover
	OneFailover
)

// String describes the round. ONLY= is matched against it.
func (r Round) String() string {
	faults := make([]string, len(r.Faults))
	for i, f := range r.Faults {
		faults[i] = f.String()
	}

	return strings.Join(faults, " + ")
}

// Planner generates rounds. The same seed yields the same rounds.
type Planner struct {
	random *rand.Rand
	setup  Setup
}

// NewPlanner returns a planner at its first round.
func NewPlanner(seed uint64, setup Setup) *Planner {
	return &Planner{random: rand.New(rand.NewPCG(seed, planStream)), setup: setup}
}

// planStream makes the plan independent of other uses of the seed.
const planStream = 0xfa017

// NextMatching returns the next round that matches only. It returns an error if none of 10,000 rounds does.
func (p *Planner) NextMatching(only *regexp.Regexp) (Round, error) {
	for range 10_000 {
		if round := p.Next(); only.MatchString(round.String()) {
			return round, nil
		}
	}

	return Round{}, fmt.Errorf("no generated round matches %s", only)
}

// Next returns the next round that the setup supports.
func (p *Planner) Next() Round {
	for {
		if round := p.draw(); p.setup.supports(round) {
			return p.setup.adapt(round)
		}
	}
}

// draw returns one or two faults held for up to 15 s, or one of Steps. With the raft engine it may also return one of
// Services and Voters.
func (p *Planner) draw() Round {
	if p.setup.Raft && p.random.IntN(5) == 0 {
		rounds := slices.Concat(Services(), Voters())

		return rounds[p.random.IntN(len(rounds))]
	}

	round := Round{
		Gap:    p.upTo(3 * time.Second),
		Hold:   time.Second + p.upTo(14*time.Second),
		Settle: p.random.IntN(10) < 6,
		Pause:  time.Second + p.upTo(5*time.Second),
	}

	switch p.random.IntN(12) {
	case 0, 1:
		round.Faults = []Fault{p.exclusiveFault()}
		round.Settle = true

		return round
	case 2:
		steps := Steps()

		return steps[p.random.IntN(len(steps))]
	}

	for range 1 + p.random.IntN(2) {
		round.Faults = append(round.Faults, p.fault())
	}

	return round
}

// Exclusive reports whether the round must start and end with a healthy cluster:
//
//   - While one replica disk is lost, the other must not be lost as well.
//   - A node whose clock steps ahead must stay active. Otherwise its clock stays ahead, and the status shows a
//     warning.
//   - A step that triggers a fault occurs only if a node is available to take it.
//   - A client can be stopped only while it is served.
func (r Round) Exclusive() bool {
	return slices.ContainsFunc(r.Faults, func(f Fault) bool {
		return f.At != "" || f.Kind == MountKilled || slices.Contains(exclusiveKinds, f.Kind) || slices.Contains(damageKinds, f.Kind)
	})
}

// damageKinds are the faults that damage a voter's files.
var damageKinds = []Kind{LogTorn, LogCorrupted, ChangelogTorn, ChangelogCorrupted, StoreDamaged, StoreEmptied}

var exclusiveKinds = []Kind{DiskReplaced, WriteErrors, ReadErrors, DiskFull, ClockAhead}

func (p *Planner) exclusiveFault() Fault {
	kind := exclusiveKinds[p.random.IntN(len(exclusiveKinds))]
	if kind == DiskFull || kind == ClockAhead {
		return Fault{Kind: kind, On: []Role{Active}}
	}

	return Fault{Kind: kind, On: []Role{[]Role{Active, Standby}[p.random.IntN(2)]}}
}

func (p *Planner) upTo(d time.Duration) time.Duration {
	return time.Duration(p.random.Int64N(int64(d))).Round(10 * time.Millisecond)
}

// fault returns a random fault. More than half are power cuts and link faults.
func (p *Planner) fault() Fault {
	roles := p.shuffledRoles()
	replica := []Role{Active, Standby}[p.random.IntN(2)]

	switch n := p.random.IntN(20); {
	case n < 6:
		return Fault{Kind: PowerCut, On: roles[:p.powerCutCount()]}
	case n < 12:
		kind := []Kind{LinkCut, OneWay, Isolated, Delay, Loss, HeavyLoss, Reorder}[p.random.IntN(7)]
		if kind == Isolated {
			return Fault{Kind: kind, On: roles[:1]}
		}

		return Fault{Kind: kind, On: roles[:2]}
	case n < 15:
		return Fault{Kind: []Kind{MasterKilled, MasterStopped, MasterOOM}[p.random.IntN(3)], On: []Role{Active}}
	case n < 16:
		return Fault{Kind: DiskStalled, On: []Role{replica}}
	default:
		kind := []Kind{
			ChunkserverKilled, AntlerdKilled, ContainerdKilled, Paused,
			ChunkserverStopped, AntlerdStopped, ContainerdStopped, PausedLong,
			PausedMinute, ClockBehind, ClockLost,
		}[p.random.IntN(11)]

		return Fault{Kind: kind, On: roles[:1]}
	}
}

// powerCutCount returns how many machines lose power, usually one.
func (p *Planner) powerCutCount() int {
	switch n := p.random.IntN(10); {
	case n < 6:
		return 1
	case n < 8:
		return 2
	default:
		return 3
	}
}

// shuffledRoles returns the roles in random order, with the active node first half of the time.
func (p *Planner) shuffledRoles() []Role {
	roles := []Role{Active, Standby, Witness}
	p.random.Shuffle(len(roles), func(i, j int) { roles[i], roles[j] = roles[j], roles[i] })

	if i := p.random.IntN(4); i == 0 {
		for j, role := range roles {
			if role == Active {
				roles[0], roles[j] = roles[j], roles[0]
			}
		}
	}

	return roles
}
