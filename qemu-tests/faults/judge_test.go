//go:build vm

package faults

import (
	"slices"
	"time"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// gaps are the longest times in which no client is told anything that are promised, where two nodes
// are left that can go on. Of a link that loses half of its frames nothing is promised.
var gaps = map[Kind]time.Duration{
	PowerCut: 8 * time.Second, LinkCut: 8 * time.Second, OneWay: 8 * time.Second, Isolated: 8 * time.Second,
	MasterKilled: 3 * time.Second, MasterOOM: 3 * time.Second, MasterStopped: 8 * time.Second,
	AntlerdKilled: 8 * time.Second, AntlerdStopped: 8 * time.Second, ContainerdKilled: 3 * time.Second, ContainerdStopped: 3 * time.Second,
	Paused: 8 * time.Second, PausedLong: 8 * time.Second, PausedMinute: 8 * time.Second,
	WriteErrors: 8 * time.Second, ReadErrors: 8 * time.Second, DiskReplaced: 8 * time.Second,
	Delay: 8 * time.Second, Loss: 8 * time.Second, Disorder: 8 * time.Second,
	ChunkserverKilled: 3 * time.Second, ChunkserverStopped: 3 * time.Second,
	DiskStalled: 25 * time.Second,
	ClockAhead:  3 * time.Second, ClockBehind: 3 * time.Second, ClockLost: 8 * time.Second,
}

// harmless are the faults over which no machine has a reason to reset itself, and no client to end.
var harmless = []Kind{
	LinkCut, OneWay, Isolated, Delay, Loss, HeavyLoss, Disorder, MasterKilled, MasterOOM, ChunkserverKilled, AntlerdKilled, ClockAhead, ClockBehind,
}

// calm are the faults over which no client may fail either: mfsmaster runs on.
var calm = []Kind{ChunkserverKilled, ChunkserverStopped, ClockAhead, ClockBehind}

// inTime fails where nobody was answered for much longer than is promised. What a slow machine
// explains of one gap it doesn't of half of them, if a master was started over the fault: see promptly.
func (r *run) inTime(f Fault, gap time.Duration, anew bool) {
	promised, known := gaps[f.Kind]

	// Without two of three machines nobody may serve.
	if f.Kind == PowerCut && len(f.On) > 1 {
		return
	}

	if !known {
		return
	}

	over := gap - promised*time.Duration(lab.TimeoutMultiplier())

	if r.lateBy == nil {
		r.lateBy = map[Kind][]time.Duration{}
	}

	r.lateBy[f.Kind] = append(r.lateBy[f.Kind], over)

	if anew {
		r.late = append(r.late, over)
	}

	if lab.GapTooLong(gap, promised) {
		r.Errorf("%s: no client was told anything for %s, where %s are promised", f, gap.Round(time.Second), promised)
	}
}

// nobodyLeftWaiting fails where one client waited for much longer than the faults, or the others, explain: so does
// one that waits for a chunk's lock to run out.
func (r *run) nobodyLeftWaiting(longest, explained time.Duration) {
	if lab.GapTooLong(longest-explained, 0) {
		r.Errorf("one operation took %s, where the faults explain %s", longest.Round(time.Second), explained.Round(time.Second))
	}
}

// promptly fails where clients mostly waited for longer than is promised.
func (r *run) promptly(figures map[string]any) {
	median, _ := lab.Median(r.late)
	longer := len(slices.DeleteFunc(slices.Clone(r.late), func(d time.Duration) bool { return d <= 0 }))
	figures["gaps"], figures["gaps_longer_than_promised"] = len(r.late), longer

	if median > 0 {
		r.Errorf("clients were told nothing for longer than is promised after %d of %d faults", longer, len(r.late))
	}

	// Not even the best of several.
	for kind, late := range r.lateBy {
		if len(late) > 2 && slices.Min(late) > 0 {
			r.Errorf("clients were told nothing for longer than is promised after each of %d faults: %s", len(late), kind)
		}
	}
}

// shown fails unless antlerd has told on the machine that it met the fault, and where a machine has reset itself
// that had no reason to: its client would be replaced.
func (r *run) shown(f Fault, held time.Duration, m *lab.Machine, marks map[string]int) {
	if sign, known := signs[f.Kind]; known && !r.told(sign, marks, m) {
		r.Errorf("%s: %s has told of no %s", f, m.Name, sign)
	}

	reset := false

	for _, event := range r.cluster.EventsSince(marks, time.Now()) {
		if event.Kind == "lab.reset" && slices.Contains(harmless, f.Kind) {
			r.Errorf("%s: %s has reset itself", f, event.Node)
		}

		reset = reset || event.Kind == "lab.reset" && event.Node == m.Name
	}

	if f.Kind == AntlerdStopped && held >= untilReset && !reset {
		r.Errorf("%s: the watchdog has not reset %s", f, m.Name)
	}
}

// told reports whether any of the machines told of an event since the marks.
func (r *run) told(kind string, marks map[string]int, machines ...*lab.Machine) bool {
	return slices.ContainsFunc(machines, func(m *lab.Machine) bool {
		return slices.ContainsFunc(m.Console().Events(marks[m.Name]), func(e lab.Event) bool { return e.Kind == kind })
	})
}

// neverServed fails if somebody serves once the last lease is over, or begins to in the time that a
// takeover would have.
func (r *run) neverServed() {
	r.pass(long)

	marks, over := r.cluster.Marks(), time.Now()

	r.pass(long)

	if r.told("metadata.master-answering", marks, r.cluster.Machines...) {
		r.Errorf("a master began to answer where nobody may serve")
	}

	if at := history.AcknowledgedAfter(r.ops(), over); !at.IsZero() {
		r.Errorf("a client was answered at %s, where nobody may serve", at.Format(time.TimeOnly))
	}

	status, err := r.cluster.Status(r.ctx)
	if err != nil || status.GetServing().GetNode() != "" {
		r.Errorf("nobody may serve, and %q does (%v)", status.GetServing().GetNode(), err)
	}
}
