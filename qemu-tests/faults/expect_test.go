//go:build vm

package faults

import (
	"slices"
	"time"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// gapLimits are the limits for the longest time in which no client gets a response, provided that two nodes remain
// that can serve. A link that drops half of its frames has no limit.
var gapLimits = map[Kind]time.Duration{
	PowerCut: 8 * time.Second, LinkCut: 8 * time.Second, OneWay: 8 * time.Second, Isolated: 8 * time.Second,
	MasterKilled: 3 * time.Second, MasterOOM: 3 * time.Second, MasterStopped: 8 * time.Second,
	AntlerdKilled: 8 * time.Second, AntlerdStopped: 8 * time.Second, ContainerdKilled: 3 * time.Second, ContainerdStopped: 3 * time.Second,
	Paused: 8 * time.Second, PausedLong: 8 * time.Second, PausedMinute: 8 * time.Second,
	WriteErrors: 8 * time.Second, ReadErrors: 8 * time.Second, DiskReplaced: 8 * time.Second,
	Delay: 8 * time.Second, Loss: 8 * time.Second, Reorder: 8 * time.Second,
	ChunkserverKilled: 3 * time.Second, ChunkserverStopped: 3 * time.Second,
	FollowerKilled: 3 * time.Second, FollowerStopped: 3 * time.Second, MetaloggerKilled: 3 * time.Second, MetaloggerStopped: 3 * time.Second,
	MountKilled: 3 * time.Second, MountStopped: 3 * time.Second,
	Flapping: 8 * time.Second, DiskSlow: 8 * time.Second,
	DiskStalled: 25 * time.Second,
	ClockAhead:  3 * time.Second, ClockBehind: 3 * time.Second, ClockLost: 8 * time.Second,
}

// noResetKinds are the faults that must not make a machine reset itself or a client exit.
var noResetKinds = []Kind{
	LinkCut, OneWay, Isolated, Delay, Loss, HeavyLoss, Reorder, MasterKilled, MasterOOM, ChunkserverKilled, AntlerdKilled, ClockAhead, ClockBehind,
	Flapping, FollowerKilled, MetaloggerKilled, MountKilled, DiskSlow,
}

// noErrorKinds are the faults that must not cause client errors, because mfsmaster keeps running.
var noErrorKinds = []Kind{ChunkserverKilled, ChunkserverStopped, ClockAhead, ClockBehind}

// checkGap fails if the client gap far exceeds its limit. A slow host can explain one long gap, but not half of the
// gaps after faults that restarted the master: see checkTypicalGaps.
func (r *run) checkGap(f Fault, gap time.Duration, masterRestarted bool) {
	limit, known := gapLimits[f.Kind]

	// With two of three machines down, there is no quorum and so no limit.
	if f.Kind == PowerCut && len(f.On) > 1 {
		return
	}

	if !known {
		return
	}

	excess := gap - limit*time.Duration(lab.TimeoutMultiplier())

	if r.gapExcessByKind == nil {
		r.gapExcessByKind = map[Kind][]time.Duration{}
	}

	r.gapExcessByKind[f.Kind] = append(r.gapExcessByKind[f.Kind], excess)

	if masterRestarted {
		r.gapExcess = append(r.gapExcess, excess)
	}

	if lab.GapTooLong(gap, limit) {
		r.Errorf("%s: no client got a response for %s; the limit is %s", f, gap.Round(time.Second), limit)
	}
}

// checkLongestOp fails if one operation took much longer than the faults or the gap of all clients explain, as when a
// client waits for a chunk lock to expire.
func (r *run) checkLongestOp(longest, explained time.Duration) {
	if lab.GapTooLong(longest-explained, 0) {
		r.Errorf("one operation took %s, but the faults explain only %s", longest.Round(time.Second), explained.Round(time.Second))
	}
}

// checkTypicalGaps fails if most client gaps exceeded their limit.
func (r *run) checkTypicalGaps(figures map[string]any) {
	median, _ := lab.Median(r.gapExcess)
	longer := len(slices.DeleteFunc(slices.Clone(r.gapExcess), func(d time.Duration) bool { return d <= 0 }))
	figures["gaps"], figures["gaps_longer_than_promised"] = len(r.gapExcess), longer

	if median > 0 {
		r.Errorf("the client gap exceeded its limit after %d of %d faults", longer, len(r.gapExcess))
	}

	// Also fail if even the best of several gaps of one kind exceeded the limit.
	for kind, late := range r.gapExcessByKind {
		if len(late) > 2 && slices.Min(late) > 0 {
			r.Errorf("the client gap exceeded its limit after all %d faults of kind %s", len(late), kind)
		}
	}
}

// checkReaction checks that antlerd on the machine emitted the fault's expected event, and that no machine reset
// itself without a reason. Such a reset would otherwise go unnoticed, because its client is replaced.
func (r *run) checkReaction(f Fault, held time.Duration, m *lab.Machine, marks map[string]int) {
	want, known := expectedEvents[f.Kind]
	if r.setup.Raft && slices.Contains(drbdEvents, want) {
		known = false
	}

	if known && !r.hasEvent(want, marks, m) {
		r.Errorf("%s: %s did not emit %s", f, m.Name, want)
	}

	reset := false

	for _, event := range r.cluster.EventsSince(marks, time.Now()) {
		if isReset(event) && slices.Contains(noResetKinds, f.Kind) {
			r.Errorf("%s: %s reset itself", f, event.Node)
		}

		reset = reset || isReset(event) && event.Node == m.Name
	}

	if f.Kind == AntlerdStopped && held >= watchdogHold && !reset {
		r.Errorf("%s: the watchdog did not reset %s", f, m.Name)
	}
}

// checkFailovers compares the number of epochs since the start of a round with the plan. Without a failover, the master
// must not have restarted either.
func (r *run) checkFailovers(plan Round, since uint64, marks map[string]int, figures map[string]any) {
	failovers := r.epoch - since
	figures["failovers"] = failovers

	switch {
	case plan.Failovers == OneFailover && failovers != 1:
		r.Errorf("%s: %d failovers, want one", plan, failovers)
	case plan.Failovers == NoFailover && failovers != 0:
		r.Errorf("%s: %d failovers, want none", plan, failovers)
	case plan.Failovers == NoFailover && r.hasEvent("metadata.master-started", marks, r.active):
		r.Errorf("%s: the master on %s restarted", plan, r.active.Name)
	}
}

// hasEvent reports whether any of the machines emitted an event of that kind since the marks.
func (r *run) hasEvent(kind string, marks map[string]int, machines ...*lab.Machine) bool {
	return slices.ContainsFunc(machines, func(m *lab.Machine) bool {
		return slices.ContainsFunc(m.Console().Events(marks[m.Name]), func(e lab.Event) bool { return e.Kind == kind })
	})
}

// expectOutage fails if a node serves after the last lease has expired, or starts to within the time that a takeover
// would need.
func (r *run) expectOutage() {
	r.sleep(longHold)

	marks, since := r.cluster.Marks(), time.Now()

	r.sleep(longHold)

	if r.hasEvent("metadata.master-answering", marks, r.cluster.Machines...) {
		r.Errorf("a master started responding although no node may be active")
	}

	if at := history.AcknowledgedAfter(r.ops(), since); !at.IsZero() {
		r.Errorf("an operation was acknowledged at %s although no node may be active", at.Format(time.TimeOnly))
	}

	status, err := r.cluster.Status(r.ctx)
	if err != nil || status.GetServing().GetNode() != "" {
		r.Errorf("want no active node, got %q (error: %v)", status.GetServing().GetNode(), err)
	}
}
