//go:build vm

package failover

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// scenario tests one guarantee. A workload runs on a node that the fault does not take down.
type scenario struct {
	testing.TB

	ctx     context.Context
	cluster *lab.Cluster
	volume  string
	active  *lab.Machine
	// third is the witness or, with the raft engine, a node that was a standby when the scenario began.
	third      *lab.Machine
	workload   *lab.Workload
	stopped    bool
	clientNode *lab.Machine

	// faults are the windows of the faults so far. Operations in flight during one may have failed.
	faults  []history.Window
	began   time.Time
	marks   map[string]int
	faultAt time.Time
	result  lab.Case
}

// begin starts a scenario with a workload on the third node, and waits until the workload has made progress.
func begin(t testing.TB, promise string) *scenario {
	t.Helper()

	return beginWhen(t, func(ctx context.Context) error { return awaitRecovered(ctx, suite.cluster) }, promise)
}

// newScenario starts a scenario without a workload.
func newScenario(t testing.TB, promise string) *scenario {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout())
	s := &scenario{
		TB: t, ctx: ctx, cluster: suite.cluster, volume: suite.volume, third: suite.cluster.Machine("n3"), began: time.Now(),
		result: lab.Case{Name: strings.TrimPrefix(t.Name(), "Test"), Promise: promise, Figures: map[string]any{}},
	}

	t.Cleanup(func() {
		cancel()
		s.end()
	})

	if suite.broken != "" {
		s.Errorf("not run: the cluster has not recovered from %s", suite.broken)
		s.FailNow()
	}

	return s
}

// beginWhen is begin with a custom function that waits for the cluster to be ready.
func beginWhen(t testing.TB, ready func(context.Context) error, promise string) *scenario {
	t.Helper()

	s := newScenario(t, promise)
	s.must(ready(s.ctx))

	s.marks = s.cluster.Marks()

	if s.cluster.Engine == config.ReplicationRaft && s.awaitActive() == s.third {
		s.third = s.cluster.Machine("n2")
	}

	s.startWorkload(s.third)

	// Look up the active node last: the fault must hit the node that is active when it is injected.
	s.must(ready(s.ctx))

	s.active = s.awaitActive()
	s.cluster.Logf("--- %s: %s (%s is active)", t.Name(), promise, s.active.Name)

	return s
}

func (s *scenario) must(err error) {
	s.Helper()

	if err != nil {
		s.Errorf("%v", err)
		s.FailNow()
	}
}

// Errorf fails the test and records the failure in the report.
func (s *scenario) Errorf(format string, args ...any) {
	s.Helper()

	s.result.Failures = append(s.result.Failures, fmt.Sprintf(format, args...))
	s.TB.Errorf(format, args...)
}

// minOps is the number of acknowledged operations that shows that clients are served and, before a fault, that there
// is data to lose.
const minOps = 20

func (s *scenario) startWorkload(on *lab.Machine) {
	dir := fmt.Sprintf("%s/%s-%d", s.volume, s.Name(), time.Now().UnixNano())

	workload, err := on.StartWorkload(s.ctx, dir, suite.seed, lab.LightLoad())
	s.must(err)

	s.workload, s.clientNode, s.stopped = workload, on, false
	s.must(workload.AwaitAcknowledged(s.ctx, s.began, minOps))
}

// stopWorkload stops the workload. It is idempotent.
func (s *scenario) stopWorkload() {
	if !s.stopped {
		s.must(s.workload.Stop(s.ctx))
	}

	s.stopped = true
}

// moveWorkload restarts the workload on another node, for tests whose fault hits the current one.
func (s *scenario) moveWorkload(on *lab.Machine) {
	s.stopWorkload()
	s.startWorkload(on)
}

// otherReplica returns the standby that is not the third node.
func (s *scenario) otherReplica() *lab.Machine {
	return s.cluster.Machines[slices.IndexFunc(s.cluster.Machines, func(m *lab.Machine) bool { return m != s.active && m != s.third })]
}

// awaitService waits until the workload is served again after the fault. It prints the timeline, and checks the
// longest gap in client service against the limit.
func (s *scenario) awaitService(fault time.Time, limit time.Duration) {
	s.Helper()

	s.faultAt = fault

	// Count completed calls only: a call that was in flight throughout would hide the gap.
	since := fault.Add(scaled(limit))
	if now := time.Now(); now.After(since) {
		since = now
	}

	s.must(s.workload.AwaitAcknowledged(s.ctx, since, minOps))

	ops := s.workload.Ops()
	gap := history.GapAround(ops, fault, time.Now())
	s.printTimeline(ops)

	// A data loss test must not fail because the host is slow, so this check is lenient. `make bench-failover`
	// enforces the limits.
	if lab.GapTooLong(gap, limit) {
		s.Errorf("clients were not served for %s; the limit is %s", gap.Round(time.Second), limit)
	}

	s.result.Figures["gap_ms"], s.result.Figures["gap_target_ms"] = gap.Milliseconds(), limit.Milliseconds()
	s.cluster.Logf("longest client gap: %.1f s", gap.Seconds())
}

// checkNoOutage checks that clients have been served throughout the scenario, during any reconfiguration.
func (s *scenario) checkNoOutage() {
	s.Helper()

	gap := history.GapAround(s.workload.Ops(), s.began, time.Now())
	if lab.GapTooLong(gap, gapSwitchover) {
		s.Errorf("clients were not served for %s during the change; the limit is %s", gap.Round(time.Second), gapSwitchover)
	}

	s.result.Figures["gap_while_changed_ms"] = gap.Milliseconds()
	s.cluster.Logf("longest client gap during the change: %.1f s", gap.Seconds())
}

func (s *scenario) printTimeline(ops []history.Op) {
	events := s.cluster.EventsSince(s.marks, s.began)

	if first := history.FirstAcknowledged(ops, s.faultAt); !first.IsZero() {
		events = append(events, lab.Event{Time: first, Node: s.clientNode.Name, Kind: "client: first operation begun after the fault is acknowledged"})
	}

	lab.PrintTimeline(os.Stdout, lab.Timeline(s.faultAt, events))
}

// awaitActive waits for an active node and returns it.
func (s *scenario) awaitActive() *lab.Machine {
	s.Helper()

	serving, err := s.cluster.AwaitServing(s.ctx, "")
	s.must(err)

	return serving
}

// awaitSuccessor checks that a standby has replaced the scenario's active node, and returns it.
func (s *scenario) awaitSuccessor() *lab.Machine {
	s.Helper()

	if s.cluster.Engine == config.ReplicationDRBD {
		s.expectActive(s.otherReplica())

		return s.otherReplica()
	}

	serving, err := s.cluster.AwaitServing(s.ctx, s.active.Name)
	s.must(err)

	return serving
}

func (s *scenario) expectActive(m *lab.Machine) {
	s.Helper()

	if serving := s.awaitActive(); serving != m {
		s.Errorf("%s is active, want %s", serving.Name, m.Name)
	}
}

// checkNoOverlap checks that both machines have been active, and that the first stopped before the second started.
func (s *scenario) checkNoOverlap(first, second *lab.Machine) {
	s.Helper()

	before, firstServed := s.cluster.LastServed(first)
	after, secondServed := s.cluster.LastServed(second)

	if !firstServed || !secondServed || before.To.IsZero() || before.To.After(after.From) {
		s.Errorf("%s was active from %s to %s, %s from %s", first.Name, before.From, before.To, second.Name, after.From)
	}
}

// awaitLeader waits until the machine is the Raft leader.
func (s *scenario) awaitLeader(m *lab.Machine) {
	s.Helper()
	s.must(s.cluster.AwaitLeader(s.ctx, m.Name))
}

// awaitUsualLeader waits until the Raft leader is where the engine keeps it.
func (s *scenario) awaitUsualLeader() {
	s.Helper()

	if s.cluster.Engine == config.ReplicationRaft {
		s.awaitLeader(s.active)
	} else {
		s.awaitLeader(s.third)
	}
}

// expectOutdated checks that the quorum records the machine's replica as outdated, so that it cannot become active.
func (s *scenario) expectOutdated(m *lab.Machine) {
	s.Helper()

	status, err := s.cluster.Status(s.ctx)
	s.must(err)

	for _, name := range status.GetAuthority().GetUpToDate() {
		if name == m.Name {
			s.Errorf("%s is still recorded as up to date although it lacks acknowledged writes", m.Name)
		}
	}
}

// expectOutage checks that no operation is acknowledged for the duration.
func (s *scenario) expectOutage(duration time.Duration) {
	s.Helper()

	ctx, cancel := context.WithTimeout(s.ctx, duration)
	defer cancel()

	s.faultAt = time.Now()

	if s.workload.AwaitAcknowledged(ctx, s.faultAt, 1) == nil {
		s.Errorf("an operation was acknowledged although no node may be active")
	}
}

func (s *scenario) awaitRecovery(since time.Time) {
	s.must(s.workload.AwaitAcknowledged(s.ctx, since, minOps))
	s.printTimeline(s.workload.Ops())
}

func (s *scenario) powerOn(machines ...*lab.Machine) {
	s.must(s.cluster.PowerOn(s.ctx, machines...))
}

func (s *scenario) awaitHealthy() {
	s.must(awaitRecovered(s.ctx, s.cluster))
	s.cluster.Logf("the cluster is healthy again")
}

// checkNoLoss stops the workload and verifies every acknowledged operation. It also checks that two masters never
// accepted writes at the same time.
func (s *scenario) checkNoLoss() {
	s.stopWorkload()

	died := s.cluster.MasterExits(s.marks)

	reader := s.reader()
	s.must(reader.MountAgent(s.ctx))

	result, err := s.workload.Check(s.ctx, reader, append(died, s.faults...)...)
	s.must(err)

	s.result.Figures["masters_died"] = len(died)

	s.result.Figures["acknowledged"] = result.Acknowledged
	longest := history.LongestOp(s.workload.Ops())
	s.result.Figures["longest_op_ms"] = longest.Milliseconds()
	s.result.Figures["errors"] = result.Errors
	s.result.Figures["interrupted"] = result.Interrupted
	s.result.Figures["lost"] = len(result.Lost) + len(result.Altered) + len(result.Undone)
	s.cluster.Logf("%d acknowledged (longest %.1f s), %d errors, %d interrupted, %d pending; lost %d, altered %d, undone %d",
		result.Acknowledged, longest.Seconds(), result.Errors, result.Interrupted, result.Pending, len(result.Lost), len(result.Altered), len(result.Undone))

	// Detect a single client that waited for a chunk lock to expire.
	if gap := history.GapAround(s.workload.Ops(), s.began, time.Now()); lab.GapTooLong(longest-gap, 0) {
		s.Errorf("one operation took %s, although the longest gap for all clients was %s", longest.Round(time.Second), gap.Round(time.Second))
	}

	for _, op := range result.Failed {
		s.Errorf("the client got error %q for %s of %s, from %s to %s", op.Err, op.Kind, op.Path, s.offset(op.Start), s.offset(op.End))
	}

	for _, op := range slices.Concat(result.Repeated, result.Unexpected) {
		s.Errorf("the client got error %q for %s of %s, which was in flight during the fault", op.Err, op.Kind, op.Path)
	}

	if !result.OK() {
		s.Errorf("lost %v, altered %v, undone %v", result.Lost, result.Altered, result.Undone)
	}

	for _, problem := range slices.Concat(s.cluster.MasterOverlaps(), s.cluster.OwnerOverlaps()) {
		s.failOnce("mutual exclusion violated: " + problem)
	}

	for _, fault := range s.cluster.KernelFaults() {
		s.failOnce("kernel fault: " + fault)
	}
}

// failOnce fails the test, unless an earlier test has already reported this failure.
func (s *scenario) failOnce(failure string) {
	s.Helper()

	if _, known := suite.reported.LoadOrStore(failure, true); !known {
		s.Errorf("%s", failure)
	}
}

// reader returns a running machine other than the workload's, so that reads do not come from the writer's page cache.
func (s *scenario) reader() *lab.Machine {
	for _, m := range s.cluster.Machines {
		if m != s.clientNode && m.On() {
			return m
		}
	}

	return s.clientNode
}

// offset formats a timestamp of the history relative to the fault, as in the timeline.
func (s *scenario) offset(at int64) string {
	return fmt.Sprintf("%+.3f s", time.Unix(0, at).Sub(s.faultAt).Seconds())
}
