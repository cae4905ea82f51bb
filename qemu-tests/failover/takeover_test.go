//go:build vm

package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
	"antler/services/metadata"
)

// takeover is a kind of failover and its steps.
type takeover struct {
	name, promise string
	// target is the goal for the median of the longest client gap. No round may exceed limit.
	target, limit time.Duration
	// nativeTarget replaces target in the native lab, where the limit is twice as much.
	nativeTarget time.Duration
	fault        func(*scenario) time.Time
	steps        []lab.Step
	// heal ends the fault.
	heal func(*scenario)
	// inPlace is set if mfsmaster restarts on the same node, unless its metadata takes long to load.
	inPlace bool
}

const (
	defaultRounds = 20
	// roundTimeout stops a round that hangs, and checkTimeout the check after the last round.
	roundTimeout, checkTimeout = 15 * time.Minute, 30 * time.Minute
	// restPeriod lets the CPUs become idle after the standby containers have been created.
	restPeriod = 3 * time.Second
	// minRoundOps is the number of acknowledged operations that shows that the workload continues after a failover.
	minRoundOps = 5
)

var (
	granted    = lab.Step{Name: "granted", Kinds: []string{"authority.granted"}}
	onDisk     = []lab.Step{{Name: "promoted", Kinds: []string{"replication.promoted"}}, {Name: "mounted", Kinds: []string{"metadata.mounted"}}}
	started    = lab.Step{Name: "started", Kinds: []string{"metadata.master-started"}}
	answering  = lab.Step{Name: "answers", Kinds: []string{masterAnswering}}
	announced  = lab.Step{Name: "announced", Kinds: []string{"address.announced"}}
	admitted   = lab.Step{Name: "admitted", Kinds: []string{"metadata.clients-admitted"}}
	clientStep = lab.Step{Name: "client", Kinds: []string{clientServed}}
)

const (
	masterAnswering = "metadata.master-answering"
	// clientServed is the first acknowledgement after the new master first responds.
	clientServed = "client.served"
)

// takeovers are measured in this order. ONLY= selects them by name, and the names key the report.
var takeovers = []takeover{
	{
		name: "Switchover", promise: "a planned switchover", target: 1500 * time.Millisecond, limit: gapSwitchover, nativeTarget: 375 * time.Millisecond,
		fault: (*scenario).switchover,
		steps: slices.Concat([]lab.Step{{Name: "saved", Kinds: []string{"metadata.saved"}, Optional: true}, {Name: "released", Kinds: []string{"authority.released"}}, granted},
			onDisk, []lab.Step{started, answering, announced, admitted, clientStep}),
	},
	{
		name: "PowerCut", promise: "a power cut of the active node", target: 4 * time.Second, limit: gapPowerCut, nativeTarget: 1500 * time.Millisecond,
		fault: func(s *scenario) time.Time { return s.powerCut(s.active) },
		steps: slices.Concat([]lab.Step{granted}, onDisk, []lab.Step{started, answering, announced, admitted, clientStep}),
		heal:  func(s *scenario) { s.powerOn(s.active) },
	},
	{
		name: "CutOff", promise: "isolation of the active node", target: 4 * time.Second, limit: gapPowerCut, nativeTarget: 1500 * time.Millisecond,
		fault: func(s *scenario) time.Time { return s.cut(s.active, s.otherReplica(), s.third) },
		steps: slices.Concat([]lab.Step{granted}, onDisk, []lab.Step{started, answering, announced, admitted, clientStep}),
		heal:  func(s *scenario) { s.cluster.Switch.HealAll() },
	},
	{
		name: "MasterKilled", promise: "a killed mfsmaster", target: 1500 * time.Millisecond, limit: gapKill, nativeTarget: 750 * time.Millisecond, inPlace: true,
		fault: func(s *scenario) time.Time { return s.signalMaster("KILL") },
		steps: []lab.Step{{Name: "noticed", Kinds: []string{"metadata.master-stopped"}}, started, answering, admitted, clientStep},
	},
	{
		name: "MasterSilent", promise: "an unresponsive mfsmaster", target: 4 * time.Second, limit: gapPowerCut, nativeTarget: 4 * time.Second, inPlace: true,
		fault: func(s *scenario) time.Time { return s.signalMaster("STOP") },
		steps: []lab.Step{{Name: "noticed", Kinds: []string{"metadata.master-killed"}}, started, answering, admitted, clientStep},
	},
}

// BenchmarkTakeover repeats each kind of failover ROUNDS times (default 20) for each file count in FILES (default
// "0"), and reports the duration of each step. It fails if the median of the longest client gap exceeds the target, or
// if any round exceeds the limit.
func BenchmarkTakeover(b *testing.B) {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), strconv.Itoa(defaultRounds)))
	if err != nil || rounds < 1 {
		b.Fatalf("ROUNDS is %q: want a positive integer", os.Getenv("ROUNDS"))
	}

	all, err := fileCounts()
	if err != nil {
		b.Fatal(err)
	}

	var missed []string

	for _, files := range all {
		fill(b, files)

		for _, kind := range takeovers {
			b.Run(fmt.Sprintf("%s/%d", kind.name, files), func(b *testing.B) {
				missed = append(missed, kind.measure(b, files, rounds)...)
			})
		}
	}

	for _, miss := range missed {
		b.Error(miss)
	}
}

// measure runs the rounds of one kind under one workload, and returns the failures, including missed targets.
func (k takeover) measure(b *testing.B, files, rounds int) []string {
	b.Helper()

	if lab.Native() {
		k.target, k.limit = k.nativeTarget, 2*k.nativeTarget
	}

	s := beginWhen(b, suite.cluster.AwaitSettled, k.promise+" loses nothing, and the client gap meets its target")

	// An online verify runs once per DRBD connection, loads both machines for minutes, and is unrelated to the
	// measurement. It does not run while the peer is lost, so kinds that lose a node do not wait for it.
	if k.heal == nil && s.cluster.Engine == config.ReplicationDRBD {
		s.awaitVerified()
	}

	s.awaitSpares()

	var all []roundResult

	for i := range rounds {
		r := k.round(s)
		all = append(all, r)

		s.cluster.Logf("%s, round %d of %d: longest client gap %.2f s, longest operation %.2f s",
			k.name, i+1, rounds, r.gap.Seconds(), r.longest.Seconds())
	}

	ctx, cancel := context.WithTimeout(b.Context(), checkTimeout)
	defer cancel()

	s.ctx = ctx
	s.checkNoLoss()

	s.result.Figures["rounds"], s.result.Figures["files"] = rounds, files
	s.result.Figures["cold_starts"] = len(s.events("metadata.cold-start"))
	s.result.Figures["gap_target_ms"] = k.target.Milliseconds()

	gap, worst := k.report(s, fmt.Sprintf("%s, %d files, %d rounds", k.promise, files, rounds), all)
	b.ReportMetric(gap.Seconds(), "s-gap-median")

	if gap > k.target {
		s.result.Failures = append(s.result.Failures, fmt.Sprintf("%s with %d files: the median of the longest client gap is %s; the target is %s",
			k.promise, files, gap.Round(time.Millisecond), k.target))
	}

	if worst > k.limit {
		s.result.Failures = append(s.result.Failures, fmt.Sprintf("%s with %d files: the worst client gap was %s; the limit is %s",
			k.promise, files, worst.Round(time.Millisecond), k.limit))
	}

	return s.result.Failures
}

// awaitVerified waits until the online verify has finished.
func (s *scenario) awaitVerified() {
	ctx, cancel := context.WithTimeout(s.Context(), roundTimeout)
	defer cancel()

	s.must(s.cluster.AwaitVerified(ctx, s.awaitActive()))
}

// report prints the durations of the rounds and adds them to the report. It returns the median and worst client gap.
func (k takeover) report(s *scenario, title string, all []roundResult) (median, worst time.Duration) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	defer table.Flush()

	fmt.Fprintf(table, "%s\tmedian s\tworst s\t\n", title)

	row := func(figure, title string, of func(roundResult) time.Duration) (median, worst time.Duration) {
		var times []time.Duration
		for _, m := range all {
			times = append(times, of(m))
		}

		median, worst = lab.Median(times)
		s.result.Figures[figure+"_ms_median"], s.result.Figures[figure+"_ms_worst"] = median.Milliseconds(), worst.Milliseconds()
		fmt.Fprintf(table, "%s\t%.2f\t%.2f\t\n", title, median.Seconds(), worst.Seconds())

		return median, worst
	}

	for i, step := range k.steps {
		row(step.Name, step.Name, func(m roundResult) time.Duration { return m.steps[i] })
	}

	row("operation", "longest client operation", func(m roundResult) time.Duration { return m.longest })

	return row("gap", "longest client gap", func(m roundResult) time.Duration { return m.gap })
}

// roundResult holds the durations of one failover.
type roundResult struct {
	steps []time.Duration
	// gap is the longest time in which no client got a response, and longest is the longest single operation.
	gap, longest time.Duration
}

// round runs one failover. When it returns, the cluster is healthy and every operation that was in flight has
// completed.
func (k takeover) round(s *scenario) roundResult {
	ctx, cancel := context.WithTimeout(s.Context(), roundTimeout)
	defer cancel()

	s.ctx = ctx

	if k.inPlace {
		s.ensureRestartBudget()
	}

	// With the raft engine, the last round may have made the workload's node active.
	if s.active = s.awaitActive(); s.active == s.clientNode {
		s.switchover()
		s.awaitQuiet()
	}

	s.active, s.began = s.awaitActive(), time.Now()
	marks := s.cluster.Marks()

	s.must(s.workload.AwaitAcknowledged(ctx, s.began, minRoundOps))

	s.faultAt = k.fault(s)
	m := roundResult{steps: k.awaitSteps(s, marks)}

	if k.heal != nil {
		k.heal(s)
	}

	over := s.awaitQuiet()
	during := history.Since(s.workload.Ops(), s.faultAt)
	m.gap, m.longest = history.GapAround(s.workload.Ops(), s.faultAt, over), history.LongestOp(during)

	return m
}

// awaitQuiet waits until a failover has finished and all operations that were in flight then have completed. It
// returns the time at which the failover finished.
func (s *scenario) awaitQuiet() time.Time {
	s.must(s.cluster.AwaitSettled(s.ctx))
	s.awaitSpares()
	time.Sleep(restPeriod)

	over := time.Now()
	for history.HasPending(s.workload.Ops(), over) {
		s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), 1))
	}

	return over
}

// ensureRestartBudget switches over if the active node has used up its mfsmaster restarts. It would step down instead
// of restarting mfsmaster, which is a different kind of failover.
func (s *scenario) ensureRestartBudget() {
	status, err := s.cluster.Status(s.ctx)
	s.must(err)

	if status.GetServing().GetRestarts() >= metadata.MaxRestarts {
		s.active = s.awaitActive()
		s.switchover()
		s.awaitQuiet()
	}
}

// awaitSpares waits until each replica node has the standby container for the next start of mfsmaster, and the follower
// is ready. They are created a few seconds after a failover, and an earlier failover would be slower.
func (s *scenario) awaitSpares() {
	s.Helper()

	for _, m := range []*lab.Machine{s.active, s.otherReplica()} {
		_, err := m.Console().Run(s.ctx, "until "+lab.StandbyPIDs+"; do sleep 1; done")
		s.must(err)
	}

	s.must(s.cluster.AwaitFollower(s.ctx))
}

// awaitSteps waits until every step has finished, and returns their durations.
func (k takeover) awaitSteps(s *scenario, marks map[string]int) []time.Duration {
	for {
		// Each iteration waits for operations that have not started yet.
		waitErr := s.workload.AwaitAcknowledged(s.ctx, time.Now(), minRoundOps)

		times, err := lab.StepTimes(s.faultAt, withClientEvent(s.cluster.EventsSince(marks, s.began), s.workload.Ops(), s.faultAt), k.steps)
		if err == nil {
			return times
		}

		if waitErr != nil {
			s.must(errors.Join(waitErr, err))
		}
	}
}

// withClientEvent appends the clientServed event, if it has occurred.
func withClientEvent(events []lab.Event, ops []history.Op, fault time.Time) []lab.Event {
	var answered time.Time

	for _, event := range events {
		if event.Kind == masterAnswering && event.Time.After(fault) && (answered.IsZero() || event.Time.Before(answered)) {
			answered = event.Time
		}
	}

	if first := history.AcknowledgedAfter(ops, answered); !answered.IsZero() && !first.IsZero() {
		events = append(events, lab.Event{Time: first, Kind: clientServed})
	}

	return events
}

// signalMaster sends a signal to mfsmaster, and returns the time at which the machine started the command.
func (s *scenario) signalMaster(signal string) time.Time {
	command := "kill -" + signal + " " + s.run(s.active, lab.MasterPIDs)
	console := s.active.Console()
	before := console.Len()
	typed := s.inject(s.active, command)

	for _, line := range console.Lines(before) {
		if strings.Contains(line.Text, lab.CommandBeginMarker) {
			return line.At
		}
	}

	return typed
}

// switchover requests a switchover to the standby, and returns the time of the request.
func (s *scenario) switchover() time.Time {
	to := s.otherReplica()
	asked := time.Now()

	// A round may start during an online verify.
	s.must(s.cluster.SwitchoverNow(s.ctx, s.active, to.Name))

	return asked
}
