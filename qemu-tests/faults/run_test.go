//go:build vm

package faults

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// run is one sequence of faults on one cluster.
type run struct {
	*testing.T

	ctx  context.Context
	seed uint64
	// backup of the metadata; none if it is empty.
	backup  config.Backup
	cluster *lab.Booted
	report  *lab.Report
	began   time.Time
	// rounds were begun on this cluster, and before on others.
	rounds, before int
	// checked are those of them of which the records were read back.
	checked int
	// doing is what goes on, for people, and failures what has failed since the last
	// case of the report.
	doing    string
	failures []string
	// known are the failures that are told once: see once.
	known []string

	// serving is who served last.
	serving *lab.Machine
	// late is by how much longer than promised clients were told nothing, after faults over which a master was
	// started; lateBy that of all faults of a kind of which anything is promised.
	late   []time.Duration
	lateBy map[Kind][]time.Duration
	// whole: the cluster has healed, and no fault was made since. Then one that can't be
	// made is a failure; missed are those of the round that couldn't at other times.
	whole  bool
	missed int
	// version is the highest meta version that was seen.
	version uint64
	// working are the workloads that go on, by machine; past those that a power
	// cut ended.
	working map[string]*lab.Workload
	past    []*lab.Workload
	// started is how many there have been.
	started int
	// marks are where the consoles were when the records began.
	marks map[string]int
	// windows are when faults lasted: what was under way then, or when a master died, may have failed. old are those
	// in which old answers may be given: see oldAnswers.
	windows, old []history.Window
	// oldEnd is set after a round of such faults that did not settle: the last of old ends with the next one that does.
	oldEnd bool
	// lies are how often the replicas had to be found to differ since liesFrom, because a disk had
	// forgotten what it said it had written, and mayLie how often besides they may be.
	lies, mayLie int
	liesFrom     time.Time
}

// round makes the faults, heals them and, if the plan says so, waits until the
// cluster is whole again.
func (r *run) round(plan Round) {
	if plan.Lone() && !r.whole {
		r.settle("what was before")
	}

	r.rounds++

	what := plan.String()
	r.doing = what
	result := lab.Case{
		Name: fmt.Sprintf("Round%d", r.before+r.rounds), Promise: what,
		Figures: map[string]any{"at_s": int(time.Since(r.began).Seconds()), "hold_ms": plan.Hold.Milliseconds()},
	}
	r.cluster.Logf("--- round %d: %s, for %s", r.before+r.rounds, what, plan.Hold)

	roles, from, marks := r.roles(), time.Now(), r.cluster.Marks()
	apart := r.whole && plan.Settle
	shows := apart && len(plan.Faults) == 1
	r.missed = 0

	heals := r.make(plan, roles, marks)

	r.pass(plan.Hold)

	for _, heal := range slices.Backward(heals) {
		heal()
	}

	r.powerOn()

	healed := time.Now()

	if plan.Settle {
		r.settle(what)
		result.Figures["settled_ms"] = time.Since(healed).Milliseconds()
	} else {
		r.pass(plan.Pause)
	}

	if f := plan.Faults[0]; shows {
		r.shown(f, plan.Hold, roles[f.On[0]], marks)
	}

	window := history.Window{From: from, To: time.Now()}

	if !shows || !slices.Contains(calm, plan.Faults[0].Kind) {
		r.windows = append(r.windows, history.Window{From: from, To: healed})
	}

	// Only of a lone fault is it known that the machine didn't serve when it was hit.
	spared := shows && !slices.Contains(plan.Faults[0].On, Serving)

	if !spared && slices.ContainsFunc(plan.Faults, func(f Fault) bool { return slices.Contains(oldAnswers, f.Kind) }) {
		r.old = append(r.old, window)
		r.oldEnd = !plan.Settle
	}

	// In a gap no client is told anything; one alone may wait for longer.
	ops := r.ops()
	gap := history.GapAround(ops, window.From, window.To)
	result.Figures["longest_gap_ms"] = gap.Milliseconds()

	if f := plan.Faults[0]; shows {
		r.inTime(f, gap, r.told("metadata.master-answering", marks, r.cluster.Machines...))
	}

	longest := history.LongestOp(history.Since(ops, from))
	if apart {
		r.nobodyLeftWaiting(longest, max(gap, healed.Sub(from)))
	}

	r.cluster.Logf("clients' longest gap %.1f s, their longest operation %.1f s", gap.Seconds(), longest.Seconds())

	result.Figures["longest_op_ms"] = longest.Milliseconds()
	result.Figures["missed"] = r.missed
	r.add(result)
}

// make the faults of the plan, in turn, and return what heals them.
func (r *run) make(plan Round, roles map[Role]*lab.Machine, marks map[string]int) (heals []func()) {
	for i, f := range plan.Faults {
		switch {
		case f.At != "":
			r.awaitEvent(roles[f.On[0]], marks, f.At)
		case i > 0:
			r.pass(plan.Gap)
		}

		if f.harms() && !slices.ContainsFunc(f.On, func(role Role) bool { return roles[role].On() }) {
			r.missed++
		}

		heals = append(heals, r.inject(f, roles))
		r.whole = false

		if f.Before != "" && r.told(f.Before, marks, r.cluster.Machines...) {
			r.Errorf("%s: there was %s before", f, f.Before)
		}
	}

	return heals
}

// oldAnswers are the faults after which a master may answer for a moment though another one
// serves, since no time has passed in its machine (docs/limits.md). What clients read then and what
// they are told of the metadata's version need not be the last.
var oldAnswers = []Kind{PausedLong, PausedMinute}

// awaitEvent waits until the machine tells of it, for as long as the longest of what is
// begun here takes: one that boots.
func (r *run) awaitEvent(m *lab.Machine, marks map[string]int, kind string) {
	ctx, cancel := context.WithTimeout(r.ctx, bootTime)
	defer cancel()

	err := lab.AwaitEvent(ctx, m, marks[m.Name], kind)
	if err != nil {
		r.Fatalf("%v", err)
	}
}

// pass lets time pass: faults last.
func (r *run) pass(d time.Duration) {
	select {
	case <-r.ctx.Done():
		r.Fatalf("interrupted")
	case <-time.After(d):
	}
}

// roles says which machine is what. While nobody serves, who did last counts.
func (r *run) roles() map[Role]*lab.Machine {
	status, err := r.cluster.Status(r.ctx)
	if err == nil && status.GetServing().GetNode() != "" {
		r.serving = r.cluster.Machine(status.GetServing().GetNode())
	}

	roles := map[Role]*lab.Machine{Serving: r.serving, Standby: r.cluster.Machine("n1"), Witness: r.cluster.Machine("n3")}
	if r.serving == roles[Standby] {
		roles[Standby] = r.cluster.Machine("n2")
	}

	return roles
}

// settle waits until the cluster has healed by itself, holds the meta version
// against what was seen before, and puts clients to work where there are none.
func (r *run) settle(after string) {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	if err := r.cluster.AwaitSettled(ctx); err != nil {
		r.Fatalf("after %s: %v", after, err)
	}

	// Also whoever connects now is answered, whatever has become of the clocks.
	r.cluster.CloseConnections()

	at := time.Now()

	status, err := r.cluster.Status(ctx)
	if err != nil {
		r.Fatalf("after %s: %v", after, err)
	}

	if status.GetServing().GetNode() == "" {
		// It has just stopped once more.
		r.settle(after)

		return
	}

	version := status.GetServing().GetMetaVersion()
	if version < r.version {
		r.Errorf("after %s: the meta version went back from %d to %d", after, r.version, version)
	}

	r.whole, r.version = true, version

	if r.oldEnd {
		r.old[len(r.old)-1].To, r.oldEnd = time.Now(), false
	}

	r.serving = r.cluster.Machine(status.GetServing().GetNode())
	r.cluster.MarkServing(r.serving, status.GetServing().GetEpoch(), at)
	r.cluster.Logf("healed: %s serves in epoch %d, meta version %d", r.serving.Name, status.GetServing().GetEpoch(), version)

	for _, m := range r.cluster.Machines {
		if w := r.working[m.Name]; w != nil && !w.Alive(ctx) {
			r.gone(ctx, w)
		}

		if r.working[m.Name] == nil {
			r.work(ctx, m)
		}
	}

	r.goesOn(after)
}

// goesOn waits until every client is answered again.
func (r *run) goesOn(after string) {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	since := time.Now()

	for _, m := range r.cluster.Machines {
		if err := r.working[m.Name].AwaitAcknowledged(ctx, since, 1); err != nil {
			_, _ = m.Console().Run(r.ctx, "date; ps -ef | tail -40; for p in $(pidof agent) $(pidof mfsmount) $(pidof mfschunkserver); do for t in /proc/$p/task/*; do echo $t $(cat $t/comm) $(cat $t/wchan); head -6 $t/stack; done; done; netstat -tn; ss -tn")
			r.Fatalf("after %s: %v", after, err)
		}
	}

	waited := time.Since(since).Round(time.Second)
	r.cluster.Logf("all clients are answered after %s", waited)

	// Of several faults no gap is promised, but it ends with them.
	if lab.GapTooLong(waited, 0) {
		r.Errorf("after %s: a client waited %s more when the cluster had healed", after, waited)
	}
}

// over notes that the client at work on the machine is no more.
func (r *run) over(m *lab.Machine) {
	if w := r.working[m.Name]; w != nil {
		w.Seal()
		r.past = append(r.past, w)
		delete(r.working, m.Name)
	}
}

// work puts a client to work on the machine.
func (r *run) work(ctx context.Context, m *lab.Machine) {
	// Without the mount the client would work on the machine's own disk.
	_, err := m.Console().Run(ctx, fmt.Sprintf("until [ -d %s ]; do sleep 1; done", r.cluster.Volume))
	if err != nil {
		r.Fatalf("wait for the mount on %s: %v", m.Name, err)
	}

	r.started++
	dir := fmt.Sprintf("%s/%s-%d", r.cluster.Volume, m.Name, r.started)

	// Each does something else.
	seed := r.seed + uint64(r.started)

	// A machine that boots beside others that never rest takes twice as long.
	w, err := m.StartWorkload(ctx, dir, seed, lab.Load{Workers: 1, Think: time.Second, Mixed: true})
	if err != nil {
		r.Fatalf("%v", err)
	}

	if r.working == nil {
		r.working = map[string]*lab.Workload{}
	}

	r.working[m.Name] = w

	if err = w.AwaitAcknowledged(ctx, time.Now(), 5); err != nil {
		r.Fatalf("%v", err)
	}
}

// powerOn starts every machine that is off.
func (r *run) powerOn() { r.start(r.cluster.Machines) }

// start those of the machines that are off.
func (r *run) start(machines []*lab.Machine) {
	ctx, cancel := context.WithTimeout(r.ctx, bootTime)
	defer cancel()

	off := slices.DeleteFunc(slices.Clone(machines), (*lab.Machine).On)

	if err := r.cluster.PowerOn(ctx, off...); err != nil {
		r.Fatalf("%v", err)
	}
}
