//go:build vm

package faults

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

const (
	// chapter is how many rounds clients work before their records are checked and they
	// begin anew: a record, and what it tells of, doesn't grow with the length of a run.
	chapter = 8
	// checkTime is for reading back what one client did, with checkTimePerOp more for each operation: a round may last 20 minutes.
	checkTime, checkTimePerOp = 4 * time.Minute, 200 * time.Millisecond
	// manyOps are so many that each kind must be among them.
	manyOps = 1000
	// mendTime is for MooseFS to mend chunks that can't be read after a power cut of all.
	mendTime = 90 * time.Second
)

// clients are all workloads since the last chapter.
func (r *run) clients() []*lab.Workload {
	return slices.Concat(r.past, slices.Collect(maps.Values(r.working)))
}

// ops are what all clients did since the last chapter.
func (r *run) ops() []history.Op {
	var ops []history.Op
	for _, w := range r.clients() {
		ops = append(ops, w.Ops()...)
	}

	return ops
}

// endChapter holds all that clients were told since the last one against what is there, and
// removes it. They begin anew when the cluster has settled the next time.
func (r *run) endChapter() {
	r.doing = nothingLost
	r.settle("the last rounds")

	result := lab.Case{Name: fmt.Sprintf("After%d", r.before+r.rounds), Promise: nothingLost, Figures: map[string]any{"seed": r.seed}}

	r.stopClients()

	if suspects := r.readBack(result.Figures); len(suspects) > 0 {
		r.pass(mendTime)
		r.readAgain(suspects)
	}

	r.neverTwo(result.Figures)
	r.forget()
	r.add(result)
	r.settle("a check")
}

// forget the clients, which have ended, and remove all that they wrote.
func (r *run) forget() {
	// Deleted for good: the trash would fill the disks within some hours.
	r.do(r.cluster.Machine("n3"), fmt.Sprintf("cd %s && mfssettrashtime -r 0 * >/dev/null && rm -rf *", r.cluster.Volume))

	// Boards that lost their clock are replaced, or soon there would be no others.
	for _, m := range r.cluster.Machines {
		m.NoClock = false
	}

	r.past, r.working, r.windows, r.old, r.marks = nil, nil, nil, nil, r.cluster.Marks()
}

// awaitAcknowledged waits until the client has done so many operations more.
func (r *run) awaitAcknowledged(w *lab.Workload, ops int) {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	if err := w.AwaitAcknowledged(ctx, time.Now(), ops); err != nil {
		r.Fatalf("%v", err)
	}
}

// stopClient ends one, whose record is kept.
func (r *run) stopClient(w *lab.Workload) {
	ctx, cancel := context.WithTimeout(r.ctx, checkTime)
	defer cancel()

	if err := w.Stop(ctx); err != nil {
		r.Fatalf("%v", err)
	}

	r.over(w.Machine())
}

// gone is a client that nobody has ended: only a reset of its machine may have.
func (r *run) gone(ctx context.Context, w *lab.Workload) {
	m := w.Machine()
	r.over(m)

	if w.Died(ctx) {
		r.Errorf("%s: its client is gone, and the machine was not reset", m.Name)

		return
	}

	r.cluster.Logf("%s: its client is gone: the machine has reset itself", m.Name)
}

func (r *run) stopClients() {
	ctx, cancel := context.WithTimeout(r.ctx, checkTime)
	defer cancel()

	for _, w := range r.working {
		if err := w.Stop(ctx); err != nil {
			r.Errorf("%v", err)
		}
	}
}

// readBack holds all records against what another machine reads, and returns the
// workloads of which something can't be read yet: a chunk whose version was being
// raised when everything lost its power is mended by MooseFS a minute later
// (docs/limits.md).
func (r *run) readBack(figures map[string]any) (suspects []*lab.Workload) {
	var total history.Result

	r.checked = r.rounds
	r.shared(figures)

	for _, w := range r.clients() {
		result, err := r.checkOf(w)
		if err != nil {
			r.Errorf("%v", err)

			continue
		}

		total.Acknowledged += result.Acknowledged
		total.Interrupted += result.Interrupted
		total.Errors += result.Errors
		total.Pending += result.Pending
		total.Lost = append(total.Lost, result.Lost...)

		r.noErrors(w, result)

		// Nothing else is ever mended.
		for _, wrong := range slices.Concat(result.Lost, result.Altered, result.Undone) {
			if !strings.Contains(wrong, history.Unreadable) {
				r.Errorf("on %s: %s", w.Machine().Name, wrong)
			}
		}

		if !result.OK() {
			r.cluster.Logf("%s: at first lost %v, altered %v, undone %v", w.Machine().Name, result.Lost, result.Altered, result.Undone)
			suspects = append(suspects, w)
		}
	}

	figures["acknowledged"], figures["interrupted"], figures["errors"] = total.Acknowledged, total.Interrupted, total.Errors
	figures["never_answered"], figures["unreadable_at_first"], figures["clients"] = total.Pending, len(total.Lost), len(r.clients())
	r.cluster.Logf("%d acknowledged by %d clients, %d interrupted, %d errors, %d never answered; unreadable at first %d",
		total.Acknowledged, len(r.clients()), total.Interrupted, total.Errors, total.Pending, len(total.Lost))

	return suspects
}

// noErrors fails where the client was told of one that nothing excuses. Mounts wait for a master for a day: no fault here lasts as long.
func (r *run) noErrors(w *lab.Workload, result history.Result) {
	for _, op := range slices.Concat(result.Unexpected, result.Failed) {
		r.Errorf("a client on %s was told %q of its %s of %s", w.Machine().Name, op.Err, op.Kind, op.Path)
	}
}

// checkOf reads back what the client did, on a machine that has nothing of it in its memory.
func (r *run) checkOf(w *lab.Workload) (history.Result, error) {
	ctx, cancel := context.WithTimeout(r.ctx, checkTime+time.Duration(len(w.Ops()))*checkTimePerOp)
	defer cancel()

	reader := r.cluster.Machine("n3")
	if w.Machine() == reader {
		reader = r.cluster.Machine("n1")
	}

	return w.Check(ctx, reader, r.excused()...)
}

// excused is when a client's request may have failed, or have been carried out twice: while a fault lasted, or
// a master died, whatever of.
func (r *run) excused() []history.Window {
	return append(r.cluster.MasterExits(r.marks), r.windows...)
}

// readAgain is the last word, when everything has been mended.
func (r *run) readAgain(workloads []*lab.Workload) {
	for _, w := range workloads {
		result, err := r.checkOf(w)
		if err != nil {
			r.Errorf("%v", err)

			continue
		}

		if !result.OK() {
			r.Errorf("on %s: lost %v, altered %v, undone %v", w.Machine().Name, result.Lost, result.Altered, result.Undone)
		}
	}
}

// shared holds what all clients were told of what they share against each other: names, a
// file, a lock, and how far the metadata is.
func (r *run) shared(figures map[string]any) {
	ops := r.ops()

	wrong, undecided := history.CheckClaims(ops, r.excused()...)
	if undecided > 0 {
		r.Errorf("of %d names it was not decided in time whether what clients were told can be true", undecided)
	}

	current := history.WithoutStaleReads(ops, r.old...)

	old, decided := history.CheckRegister(current)
	if !decided {
		r.Errorf("it was not decided in time whether what clients read in the shared file can be true")
	}

	old = append(old, history.CheckVersions(current)...)

	for _, what := range slices.Concat(wrong, old, history.CheckLocks(ops)) {
		r.Errorf("%s", what)
	}

	if len(r.old) > 0 {
		reads, _ := history.CheckRegister(ops)
		figures["old_answers"] = len(reads) + len(history.CheckVersions(ops)) - len(old)
	}

	kinds, locked := map[history.Kind]int{}, 0

	for _, op := range ops {
		if op.Acknowledged() {
			kinds[op.Kind]++
		}

		if op.Kind == history.Lock && op.Applied {
			locked++
		}
	}

	for _, kind := range history.Kinds {
		if len(ops) > manyOps && kinds[kind] == 0 {
			r.Errorf("no client ever succeeded with %s, in %d operations", kind, len(ops))
		}
	}

	if len(ops) > manyOps && locked == 0 {
		r.Errorf("no client ever had the lock, in %d operations", len(ops))
	}

	figures["acknowledged_by_kind"] = kinds
}
