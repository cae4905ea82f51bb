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

	ctx   context.Context
	setup Setup
	seed  uint64
	// backup is the metadata backup schedule. The zero value disables backups.
	backup  config.Backup
	cluster *lab.Booted
	report  *lab.Report
	began   time.Time
	// drbd9 is true if the image has DRBD 9.
	drbd9 bool
	// rounds is the number of rounds started on this cluster, and earlierRounds the number on previous clusters.
	rounds, earlierRounds int
	// checked is the number of this cluster's rounds whose histories were read back.
	checked int
	// activity describes the current work, and failures holds the failures since the last case of the report.
	activity string
	failures []string
	// reported are the failures that failOnce has reported.
	reported []string

	// active is the last known active node.
	active *lab.Machine
	// gapExcess is how far each client gap exceeded its limit, for faults that restarted the master. gapExcessByKind
	// is the same for all faults that have a limit.
	gapExcess       []time.Duration
	gapExcessByKind map[Kind][]time.Duration
	// healthy is set if the cluster has recovered and no fault has been injected since. A fault that cannot be
	// injected is then a failure. missed counts the round's faults that could not be injected at other times.
	healthy bool
	missed  int
	// settledMarks are the console positions at which the cluster last settled.
	settledMarks map[string]int
	// damaged is the machine whose Raft store may need a replacement, and replaced is set if the round had one.
	damaged  *lab.Machine
	replaced bool
	// version is the highest metadata version seen, and epoch the epoch in which the cluster last settled.
	version, epoch uint64
	// working are the running workloads by machine, and past are those that have ended, as in a power cut.
	working map[string]*lab.Workload
	past    []*lab.Workload
	// started is the number of workloads started so far.
	started int
	// marks are the console positions at the start of the histories.
	marks map[string]int
	// windows are the periods of the faults. Operations in flight then, or when a master died, may have failed.
	// staleWindows are the periods in which stale reads are allowed: see staleReadKinds.
	windows, staleWindows []history.Window
	// staleWindowOpen is set after a round with such faults that did not settle. The last stale window then ends when
	// the cluster next settles.
	staleWindowOpen bool
	// requiredMismatches is the number of mismatches that online verify must have found since mismatchesSince, because
	// a disk lost acknowledged writes. optionalMismatches is how many more it may have found.
	requiredMismatches, optionalMismatches int
	mismatchesSince                        time.Time
}

// round injects the faults, heals them and, if the plan requires it, waits until the cluster is healthy again.
func (r *run) round(plan Round) {
	if plan.Exclusive() && !r.healthy {
		r.settle("the earlier faults")
	}

	r.rounds++

	what := plan.String()
	r.activity = what
	result := lab.Case{
		Name: fmt.Sprintf("Round%d", r.earlierRounds+r.rounds), Promise: what,
		Figures: map[string]any{"at_s": int(time.Since(r.began).Seconds()), "hold_ms": plan.Hold.Milliseconds()},
	}
	r.cluster.Logf("--- round %d: %s, for %s", r.earlierRounds+r.rounds, what, plan.Hold)

	roles, from, marks := r.roles(), time.Now(), r.cluster.Marks()
	standalone := r.healthy && plan.Settle
	single := standalone && len(plan.Faults) == 1
	epoch := r.epoch
	r.missed, r.replaced = 0, false

	heals := r.injectAll(plan, roles, marks)

	r.sleep(plan.Hold)

	for _, heal := range slices.Backward(heals) {
		heal()
	}

	r.powerOn()

	healed := time.Now()

	if plan.Settle {
		r.settle(what)
		result.Figures["settled_ms"] = time.Since(healed).Milliseconds()
	} else {
		r.sleep(plan.Pause)
	}

	if f := plan.Faults[0]; single {
		r.checkReaction(f, plan.Hold, roles[f.On[0]], marks)
	}

	if standalone {
		r.checkFailovers(plan, epoch, marks, result.Figures)
	}

	window := history.Window{From: from, To: time.Now()}

	if !single || !slices.Contains(noErrorKinds, plan.Faults[0].Kind) {
		r.windows = append(r.windows, history.Window{From: from, To: healed})
	}

	// Only with a single fault is it certain that the affected machine was not active.
	spared := single && !slices.Contains(plan.Faults[0].On, Active)

	if !spared && !r.setup.Native && slices.ContainsFunc(plan.Faults, func(f Fault) bool { return slices.Contains(staleReadKinds, f.Kind) }) {
		r.staleWindows = append(r.staleWindows, window)
		r.staleWindowOpen = !plan.Settle
	}

	// A gap is a period in which no client gets a response. A single client may wait longer.
	ops := r.ops()
	gap := history.GapAround(ops, window.From, window.To)
	result.Figures["longest_gap_ms"] = gap.Milliseconds()

	if f := plan.Faults[0]; single {
		r.checkGap(f, gap, r.hasEvent("metadata.master-answering", marks, r.cluster.Machines...))
	}

	longest := history.LongestOp(history.Since(ops, from))
	if standalone {
		r.checkLongestOp(longest, max(gap, healed.Sub(from)))
	}

	r.cluster.Logf("longest client gap %.1f s, longest operation %.1f s", gap.Seconds(), longest.Seconds())

	result.Figures["longest_op_ms"] = longest.Milliseconds()
	result.Figures["missed"] = r.missed

	if r.replaced {
		result.Figures["store_replaced"] = true
	}

	r.add(result)
}

// injectAll injects the plan's faults in order, and returns the functions that heal them.
func (r *run) injectAll(plan Round, roles map[Role]*lab.Machine, marks map[string]int) (heals []func()) {
	for i, f := range plan.Faults {
		switch {
		case f.At != "" && f.On[0] == Follower:
			r.awaitSuccessor(roles, marks, f.At)
		case f.At != "":
			r.awaitEvent(roles[f.On[0]], marks, f.At)
		case i > 0:
			r.sleep(plan.Gap)
		}

		if f.needsRunningNode() && !slices.ContainsFunc(f.On, func(role Role) bool { return roles[role].On() }) {
			r.missed++
		}

		heals = append(heals, r.inject(f, roles))
		r.healthy = false

		if f.Before != "" && r.hasEvent(f.Before, marks, r.cluster.Machines...) {
			r.Errorf("%s: injected too late, after %s", f, f.Before)
		}
	}

	return heals
}

// staleReadKinds are the faults after which a master may briefly respond while another one is active, because its
// machine's clock was stopped (docs/limits.md). Reads and metadata versions may then be stale. A native
// machine's clock never stops.
var staleReadKinds = []Kind{PausedLong, PausedMinute}

// awaitEvent waits until the machine emits an event of that kind. The timeout allows for the slowest case, a boot.
func (r *run) awaitEvent(m *lab.Machine, marks map[string]int, kind string) {
	ctx, cancel := context.WithTimeout(r.ctx, bootTimeout)
	defer cancel()

	err := lab.AwaitEvent(ctx, m, marks[m.Name], kind)
	if err != nil {
		r.Fatalf("%v", err)
	}
}

// sleep waits for the duration, and fails the test if it is interrupted.
func (r *run) sleep(d time.Duration) {
	select {
	case <-r.ctx.Done():
		r.Fatalf("interrupted")
	case <-time.After(d):
	}
}

// roles returns the machine in each role. While no node is active, the last active one keeps that role.
func (r *run) roles() map[Role]*lab.Machine {
	status, err := r.cluster.Status(r.ctx)
	if err == nil && status.GetServing().GetNode() != "" {
		r.active = r.cluster.Machine(status.GetServing().GetNode())
	}

	roles := map[Role]*lab.Machine{Active: r.active, Standby: r.cluster.Machine("n1"), Witness: r.cluster.Machine("n3")}
	if r.active == roles[Standby] {
		roles[Standby] = r.cluster.Machine("n2")
	}

	if r.setup.Raft {
		// Start after the active node, so that each machine gets each role.
		all := r.cluster.Machines
		i := slices.Index(all, r.active)
		roles = map[Role]*lab.Machine{Active: r.active, Follower: all[(i+1)%len(all)], OtherFollower: all[(i+2)%len(all)]}
	}

	return roles
}

// settle waits until the cluster has recovered by itself, checks that the metadata version has not decreased, and
// starts a client on each machine that has none.
func (r *run) settle(after string) {
	if err := r.awaitRecovery(); err != nil {
		r.Fatalf("after %s: %v", after, err)
	}

	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()

	// New connections must succeed too, whatever happened to the clocks.
	r.cluster.CloseConnections()

	at := time.Now()

	status, err := r.cluster.Status(ctx)
	if err != nil {
		r.Fatalf("after %s: %v", after, err)
	}

	if status.GetServing().GetNode() == "" {
		// The master has just stopped again.
		r.settle(after)

		return
	}

	version := status.GetServing().GetMetaVersion()
	if version < r.version {
		r.Errorf("after %s: the metadata version decreased from %d to %d", after, r.version, version)
	}

	r.healthy, r.version, r.epoch = true, version, status.GetServing().GetEpoch()
	r.settledMarks = r.cluster.Marks()

	if r.staleWindowOpen {
		r.staleWindows[len(r.staleWindows)-1].To, r.staleWindowOpen = time.Now(), false
	}

	r.active = r.cluster.Machine(status.GetServing().GetNode())
	r.cluster.MarkServing(r.active, status.GetServing().GetEpoch(), at)
	r.cluster.Logf("recovered: %s is active in epoch %d, metadata version %d", r.active.Name, status.GetServing().GetEpoch(), version)

	for _, m := range r.cluster.Machines {
		if w := r.working[m.Name]; w != nil && !w.Alive(ctx) {
			r.clientExited(ctx, w)
		}

		if r.working[m.Name] == nil {
			r.startClient(ctx, m)
		}
	}

	r.awaitClients(after)

	// The status looks healthy until a hung master is detected, so the clients may have waited for a failover.
	if status, err = r.cluster.Status(r.ctx); err == nil && status.GetAuthority().GetEpoch() > r.epoch {
		r.settle(after)
	}
}

// awaitClients waits until every client is served again.
func (r *run) awaitClients(after string) {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()

	since := time.Now()

	for _, m := range r.cluster.Machines {
		if err := r.working[m.Name].AwaitAcknowledged(ctx, since, 1); err != nil {
			_, _ = m.Console().Run(r.ctx, "date; ps -ef | tail -40; for p in $(pidof agent) $(pidof mfsmount) $(pidof mfschunkserver); do for t in /proc/$p/task/*; do echo $t $(cat $t/comm) $(cat $t/wchan); head -6 $t/stack; done; done; netstat -tn; ss -tn")
			r.Fatalf("after %s: %v", after, err)
		}
	}

	waited := time.Since(since).Round(time.Second)
	r.cluster.Logf("all clients are served after %s", waited)

	// There is no gap limit for multiple faults, but the gap must end when they do.
	if lab.GapTooLong(waited, 0) {
		r.Errorf("after %s: a client waited another %s after the cluster had recovered", after, waited)
	}
}

// retireClient records that the client on the machine has ended.
func (r *run) retireClient(m *lab.Machine) {
	if w := r.working[m.Name]; w != nil {
		w.Seal()
		r.past = append(r.past, w)
		delete(r.working, m.Name)
	}
}

// nativeThink limits the rate of a native client, because the time to check a history grows with the square of its
// length.
const nativeThink = 25 * time.Millisecond

// startClient starts a client on the machine.
func (r *run) startClient(ctx context.Context, m *lab.Machine) {
	// Without the mount, the client would write to the machine's local disk.
	_, err := m.Console().Run(ctx, fmt.Sprintf("until [ -d %s ]; do sleep 1; done", r.cluster.Volume))
	if err != nil {
		r.Fatalf("wait for the mount on %s: %v", m.Name, err)
	}

	r.started++
	dir := fmt.Sprintf("%s/%s-%d", r.cluster.Volume, m.Name, r.started)

	// Each client gets a different seed.
	seed := r.seed + uint64(r.started)

	// The think time keeps the load low: a machine takes twice as long to boot next to busy ones.
	load := lab.Load{Workers: 1, Think: time.Second, Mixed: true}
	if r.setup.Native {
		load.MinThink = nativeThink
	}

	w, err := m.StartWorkload(ctx, dir, seed, load)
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

// start powers on those of the machines that are off.
func (r *run) start(machines []*lab.Machine) {
	ctx, cancel := context.WithTimeout(r.ctx, bootTimeout)
	defer cancel()

	off := slices.DeleteFunc(slices.Clone(machines), (*lab.Machine).On)

	if err := r.cluster.PowerOn(ctx, off...); err != nil {
		r.Fatalf("%v", err)
	}
}
