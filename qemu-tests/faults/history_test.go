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
	// checkpointRounds is the number of rounds after which the clients' histories are checked and the clients
	// restarted. This keeps the histories and the data from growing with the length of a run.
	checkpointRounds = 8
	// checkTimeout limits the read-back of one client's history. Each operation adds checkTimeoutPerOp, because a
	// round may last 20 minutes.
	checkTimeout, checkTimeoutPerOp = 4 * time.Minute, 200 * time.Millisecond
	// manyOps is the number of operations above which every kind must have occurred.
	manyOps = 1000
	// chunkRepairTime lets MooseFS repair chunks that are unreadable after a power cut of all nodes.
	chunkRepairTime = 90 * time.Second
)

// clients returns all workloads since the last checkpoint.
func (r *run) clients() []*lab.Workload {
	return slices.Concat(r.past, slices.Collect(maps.Values(r.working)))
}

// ops returns the operations of all clients since the last checkpoint.
func (r *run) ops() []history.Op {
	var ops []history.Op
	for _, w := range r.clients() {
		ops = append(ops, w.Ops()...)
	}

	return ops
}

// checkpoint checks the clients' histories since the last checkpoint against the file system, and deletes their data.
// New clients start when the cluster next settles.
func (r *run) checkpoint() {
	r.activity = nothingLost
	r.settle("the last rounds")

	result := lab.Case{Name: fmt.Sprintf("After%d", r.earlierRounds+r.rounds), Promise: nothingLost, Figures: map[string]any{"seed": r.seed}}

	r.stopClients()

	if suspects := r.readBack(result.Figures); len(suspects) > 0 {
		r.sleep(chunkRepairTime)
		r.readAgain(suspects)
	}

	r.checkInvariants(result.Figures)
	r.resetClients()
	r.add(result)
	r.settle("a checkpoint")
}

// resetClients discards the stopped clients and deletes everything that they wrote.
func (r *run) resetClients() {
	// Bypass the trash, which would fill the disks within a few hours.
	r.mustRun(r.cluster.Machine("n3"), fmt.Sprintf("cd %s && mfssettrashtime -r 0 * >/dev/null && rm -rf *", r.cluster.Volume))

	// Restore the real-time clocks, or soon no board would have one.
	for _, m := range r.cluster.Machines {
		m.NoClock = false
	}

	r.past, r.working, r.windows, r.staleWindows, r.marks = nil, nil, nil, nil, r.cluster.Marks()
}

// awaitAcknowledged waits until the client has completed that many more operations.
func (r *run) awaitAcknowledged(w *lab.Workload, ops int) {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()

	if err := w.AwaitAcknowledged(ctx, time.Now(), ops); err != nil {
		r.Fatalf("%v", err)
	}
}

// stopClient stops a client and keeps its history.
func (r *run) stopClient(w *lab.Workload) {
	ctx, cancel := context.WithTimeout(r.ctx, checkTimeout)
	defer cancel()

	if err := w.Stop(ctx); err != nil {
		r.Fatalf("%v", err)
	}

	r.retireClient(w.Machine())
}

// clientExited handles a client that the test did not stop. The only valid cause is a reset of its machine.
func (r *run) clientExited(ctx context.Context, w *lab.Workload) {
	m := w.Machine()
	r.retireClient(m)

	if w.Died(ctx) {
		r.Errorf("%s: the client exited although the machine was not reset", m.Name)

		return
	}

	r.cluster.Logf("%s: the client exited because the machine reset itself", m.Name)
}

func (r *run) stopClients() {
	ctx, cancel := context.WithTimeout(r.ctx, checkTimeout)
	defer cancel()

	for _, w := range r.working {
		if err := w.Stop(ctx); err != nil {
			r.Errorf("%v", err)
		}
	}
}

// readBack checks all histories against what another machine reads, and returns the workloads with data that is not
// readable yet. If all nodes lost power while a chunk's version was being incremented, MooseFS repairs the chunk a
// minute later (docs/limits.md).
func (r *run) readBack(figures map[string]any) (suspects []*lab.Workload) {
	var total history.Result

	r.checked = r.rounds
	r.checkSharedState(figures)

	for _, w := range r.clients() {
		result, err := r.checkClient(w)
		if err != nil {
			r.Errorf("%v", err)

			continue
		}

		total.Acknowledged += result.Acknowledged
		total.Interrupted += result.Interrupted
		total.Errors += result.Errors
		total.Pending += result.Pending
		total.Lost = append(total.Lost, result.Lost...)

		r.checkNoErrors(w, result)

		// Only unreadable data can be repaired later.
		for _, wrong := range slices.Concat(result.Lost, result.Altered, result.Undone) {
			if !strings.Contains(wrong, history.Unreadable) {
				r.Errorf("on %s: %s", w.Machine().Name, wrong)
			}
		}

		if !result.OK() {
			r.cluster.Logf("%s: first read-back: lost %v, altered %v, undone %v", w.Machine().Name, result.Lost, result.Altered, result.Undone)
			suspects = append(suspects, w)
		}
	}

	figures["acknowledged"], figures["interrupted"], figures["errors"] = total.Acknowledged, total.Interrupted, total.Errors
	figures["never_answered"], figures["unreadable_at_first"], figures["clients"] = total.Pending, len(total.Lost), len(r.clients())
	r.cluster.Logf("%d acknowledged by %d clients, %d interrupted, %d errors, %d pending; %d unreadable in the first read-back",
		total.Acknowledged, len(r.clients()), total.Interrupted, total.Errors, total.Pending, len(total.Lost))

	return suspects
}

// checkNoErrors fails if the client got an error. Mounts wait a day for a master, and no fault here lasts
// that long.
func (r *run) checkNoErrors(w *lab.Workload, result history.Result) {
	for _, op := range slices.Concat(result.Repeated, result.Unexpected, result.Failed) {
		r.Errorf("a client on %s got error %q for %s of %s", w.Machine().Name, op.Err, op.Kind, op.Path)
	}
}

// checkClient reads back the client's operations on another machine, which has none of the data cached.
func (r *run) checkClient(w *lab.Workload) (history.Result, error) {
	ctx, cancel := context.WithTimeout(r.ctx, checkTimeout+time.Duration(len(w.Ops()))*checkTimeoutPerOp)
	defer cancel()

	reader := r.cluster.Machine("n3")
	if w.Machine() == reader {
		reader = r.cluster.Machine("n1")
	}

	return w.Check(ctx, reader, r.faultWindows()...)
}

// faultWindows returns the periods in which a request may have failed or been executed twice: during a fault, or when
// a master died for any reason.
func (r *run) faultWindows() []history.Window {
	return append(r.cluster.MasterExits(r.marks), r.windows...)
}

// readAgain is the final read-back, after all repairs. Any loss is a failure.
func (r *run) readAgain(workloads []*lab.Workload) {
	for _, w := range workloads {
		result, err := r.checkClient(w)
		if err != nil {
			r.Errorf("%v", err)

			continue
		}

		if !result.OK() {
			r.Errorf("on %s: lost %v, altered %v, undone %v", w.Machine().Name, result.Lost, result.Altered, result.Undone)
		}
	}
}

// checkSharedState checks that the responses to all clients are consistent for the state that they share: names, a
// file, a lock, and the metadata version.
func (r *run) checkSharedState(figures map[string]any) {
	ops := r.ops()

	wrong, undecided := history.CheckClaims(ops, r.faultWindows()...)
	if undecided > 0 {
		r.Errorf("the consistency check timed out for %d names", undecided)
	}

	current := history.WithoutStaleReads(ops, r.staleWindows...)

	stale, decided := history.CheckRegister(current)
	if !decided {
		r.Errorf("the consistency check of the shared file timed out")
	}

	stale = append(stale, history.CheckVersions(current)...)

	for _, what := range slices.Concat(wrong, stale, history.CheckLocks(ops)) {
		r.Errorf("%s", what)
	}

	if len(r.staleWindows) > 0 {
		reads, _ := history.CheckRegister(ops)
		figures["old_answers"] = len(reads) + len(history.CheckVersions(ops)) - len(stale)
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
			r.Errorf("no %s succeeded in %d operations", kind, len(ops))
		}
	}

	if len(ops) > manyOps && locked == 0 {
		r.Errorf("no client acquired the lock in %d operations", len(ops))
	}

	figures["acknowledged_by_kind"] = kinds
}
