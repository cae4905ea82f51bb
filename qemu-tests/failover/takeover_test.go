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

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
	"antler/services/metadata"
)

// A kind of failover, with the steps that it takes.
type takeover struct {
	name, promise string
	// target of the client's longest gap, in the median: what is aimed at. No round may take
	// longer than what is promised.
	target, promised time.Duration
	fault            func(*scenario) time.Time
	steps            []lab.Step
	// heal ends the fault.
	heal func(*scenario)
	// inPlace: mfsmaster is started again on the same node.
	inPlace bool
}

const (
	defaultRounds = 20
	// roundTime ends a round that waits for what never comes, checkTime the check
	// after the last one.
	roundTime, checkTime = 15 * time.Minute, 30 * time.Minute
	// restTime is for the processors, which have just made the container of the next start.
	restTime = 3 * time.Second
	// answeredOps of the workload after a failover show that it goes on.
	answeredOps = 5
)

var (
	granted    = lab.Step{Name: "granted", Kinds: []string{"authority.granted"}}
	onDisk     = []lab.Step{{Name: "promoted", Kinds: []string{"replication.promoted"}}, {Name: "mounted", Kinds: []string{"metadata.mounted"}}}
	started    = lab.Step{Name: "started", Kinds: []string{"metadata.master-started"}}
	answering  = lab.Step{Name: "answers", Kinds: []string{answers}}
	announced  = lab.Step{Name: "announced", Kinds: []string{"address.announced"}}
	admitted   = lab.Step{Name: "admitted", Kinds: []string{"metadata.clients-admitted"}}
	clientStep = lab.Step{Name: "client", Kinds: []string{clientServed}}
)

const (
	answers = "metadata.master-answering"
	// clientServed is the first acknowledgement after the new master's first answer.
	clientServed = "client.served"
)

// takeovers in the order in which they are tried: a switchover saves the metadata,
// so that the others start from that and not from an hour of changes.
var takeovers = []takeover{
	{
		name: "Switchover", promise: "a planned switchover", target: 1500 * time.Millisecond, promised: gapSwitchover,
		fault: (*scenario).switchOver,
		steps: slices.Concat([]lab.Step{{Name: "saved", Kinds: []string{"metadata.saved"}, Optional: true}, {Name: "released", Kinds: []string{"authority.released"}}, granted},
			onDisk, []lab.Step{started, answering, announced, admitted, clientStep}),
	},
	{
		name: "PowerCut", promise: "a power cut of the serving node", target: 4 * time.Second, promised: gapPowerCut,
		fault: func(s *scenario) time.Time { return s.powerCut(s.serving) },
		steps: slices.Concat([]lab.Step{granted}, onDisk, []lab.Step{started, answering, announced, admitted, clientStep}),
		heal:  func(s *scenario) { s.powerOn(s.serving) },
	},
	{
		name: "CutOff", promise: "a serving node that is cut off", target: 4 * time.Second, promised: gapPowerCut,
		fault: func(s *scenario) time.Time { return s.cut(s.serving, s.otherReplica(), s.cluster.Machine("n3")) },
		steps: slices.Concat([]lab.Step{granted}, onDisk, []lab.Step{started, answering, announced, admitted, clientStep}),
		heal:  func(s *scenario) { s.cluster.Switch.HealAll() },
	},
	{
		name: "MasterKilled", promise: "a killed mfsmaster", target: 1500 * time.Millisecond, promised: gapKill, inPlace: true,
		fault: func(s *scenario) time.Time { return s.signalMaster("KILL") },
		steps: []lab.Step{{Name: "noticed", Kinds: []string{"metadata.master-stopped"}}, started, answering, admitted, clientStep},
	},
	{
		name: "MasterSilent", promise: "an mfsmaster that doesn't answer", target: 4 * time.Second, promised: gapPowerCut, inPlace: true,
		fault: func(s *scenario) time.Time { return s.signalMaster("STOP") },
		steps: []lab.Step{{Name: "noticed", Kinds: []string{"metadata.master-killed"}}, started, answering, admitted, clientStep},
	},
}

// BenchmarkTakeover repeats each kind of failover (ROUNDS, 20) with each number of
// files (FILES, "0"), and says how long each step took. It fails where the client's
// longest gap is over its target in the median, or once over what is promised.
func BenchmarkTakeover(b *testing.B) {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), strconv.Itoa(defaultRounds)))
	if err != nil || rounds < 1 {
		b.Fatalf("ROUNDS is %q: give a number from 1 on", os.Getenv("ROUNDS"))
	}

	all, err := sizes()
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

// measure the rounds of one kind under one workload, and return what missed its
// target.
func (k takeover) measure(b *testing.B, files, rounds int) []string {
	b.Helper()

	s := beginWhen(b, suite.cluster.AwaitSettled, k.promise+" loses nothing, and clients wait no longer than aimed at")

	// It comes once with each connection of the replicas, takes minutes of both machines' time, and has nothing to do with
	// what is measured. Where the other machine is lost there is none.
	if k.heal == nil {
		s.compared()
	}

	var all []measured

	for i := range rounds {
		r := k.round(s)
		all = append(all, r)

		s.cluster.Logf("%s, round %d of %d: client's longest gap %.1f s, its longest operation %.1f s",
			k.name, i+1, rounds, r.gap.Seconds(), r.longest.Seconds())
	}

	ctx, cancel := context.WithTimeout(b.Context(), checkTime)
	defer cancel()

	s.ctx = ctx
	s.nothingLost()

	s.result.Figures["rounds"], s.result.Figures["files"] = rounds, files
	s.result.Figures["gap_target_ms"] = k.target.Milliseconds()

	gap, worst := k.tell(s, fmt.Sprintf("%s, %d files, %d rounds", k.promise, files, rounds), all)
	b.ReportMetric(gap.Seconds(), "s-gap-median")

	if gap > k.target {
		s.result.Failures = append(s.result.Failures, fmt.Sprintf("%s with %d files: the client's longest gap is %s in the median, aimed at are %s",
			k.promise, files, gap.Round(time.Millisecond), k.target))
	}

	if worst > k.promised {
		s.result.Failures = append(s.result.Failures, fmt.Sprintf("%s with %d files: the client's longest gap was %s once, promised are %s",
			k.promise, files, worst.Round(time.Millisecond), k.promised))
	}

	return s.result.Failures
}

// compared waits until DRBD has nothing left to compare.
func (s *scenario) compared() {
	ctx, cancel := context.WithTimeout(s.Context(), roundTime)
	defer cancel()

	s.must(s.cluster.AwaitVerified(ctx, s.served()))
}

// tell prints what the rounds took and puts it into the report. It returns the gap.
func (k takeover) tell(s *scenario, title string, all []measured) (median, worst time.Duration) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	defer table.Flush()

	fmt.Fprintf(table, "%s\tmedian s\tworst s\t\n", title)

	row := func(figure, title string, of func(measured) time.Duration) (median, worst time.Duration) {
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
		row(step.Name, step.Name, func(m measured) time.Duration { return m.steps[i] })
	}

	row("operation", "client's longest operation", func(m measured) time.Duration { return m.longest })

	return row("gap", "client's longest gap", func(m measured) time.Duration { return m.gap })
}

// measured is what one failover took.
type measured struct {
	steps []time.Duration
	// gap is the longest time without an answer to any client, longest the longest
	// operation of one.
	gap, longest time.Duration
}

// round is one failover, after which the cluster is whole again and every operation
// that was under way is answered.
func (k takeover) round(s *scenario) measured {
	ctx, cancel := context.WithTimeout(s.Context(), roundTime)
	defer cancel()

	s.ctx = ctx

	if k.inPlace {
		s.restartLeft()
	}

	s.serving, s.began = s.served(), time.Now()
	marks := s.cluster.Marks()

	s.must(s.workload.AwaitAcknowledged(ctx, s.began, answeredOps))

	s.faultAt = k.fault(s)
	m := measured{steps: k.await(s, marks)}

	if k.heal != nil {
		k.heal(s)
	}

	over := s.rested()
	during := history.Since(s.workload.Ops(), s.faultAt)
	m.gap, m.longest = history.GapAround(s.workload.Ops(), s.faultAt, over), history.LongestOp(during)

	return m
}

// rested waits until a failover is over, and all that was under way then is answered. It returns when it was over.
func (s *scenario) rested() time.Time {
	s.must(s.cluster.AwaitSettled(s.ctx))
	s.awaitSpares()
	time.Sleep(restTime)

	over := time.Now()
	for history.HasPending(s.workload.Ops(), over) {
		s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), 1))
	}

	return over
}

// restartLeft has the other node serve where this one would rather give up than restart mfsmaster once more: that is
// another kind of failover.
func (s *scenario) restartLeft() {
	status, err := s.cluster.Status(s.ctx)
	s.must(err)

	if status.GetServing().GetRestarts() >= metadata.MaxRestarts {
		s.serving = s.served()
		s.switchOver()
		s.rested()
	}
}

// awaitSpares waits until each replica has the container in which mfsmaster would start next. It is made
// some seconds after a failover, and one that is needed meanwhile would be waited for.
func (s *scenario) awaitSpares() {
	s.Helper()

	for _, m := range []*lab.Machine{s.serving, s.otherReplica()} {
		// The shell in it reads from that pipe. The brackets keep grep from finding itself.
		_, err := m.Console().Run(s.ctx, "until grep -qs '[/]etc/start' /proc/[0-9]*/cmdline; do sleep 1; done")
		s.must(err)
	}
}

// await the end of every step, and return what each took.
func (k takeover) await(s *scenario, marks map[string]int) []time.Duration {
	for {
		// Each of these waits is for what has yet to begin.
		waited := s.workload.AwaitAcknowledged(s.ctx, time.Now(), answeredOps)

		times, err := lab.StepTimes(s.faultAt, served(s.cluster.EventsSince(marks, s.began), s.workload.Ops(), s.faultAt), k.steps)
		if err == nil {
			return times
		}

		if waited != nil {
			s.must(errors.Join(waited, err))
		}
	}
}

// served adds the client's own event, if there is one yet.
func served(events []lab.Event, ops []history.Op, fault time.Time) []lab.Event {
	var answered time.Time

	for _, event := range events {
		if event.Kind == answers && event.Time.After(fault) && (answered.IsZero() || event.Time.Before(answered)) {
			answered = event.Time
		}
	}

	if first := history.AcknowledgedAfter(ops, answered); !answered.IsZero() && !first.IsZero() {
		events = append(events, lab.Event{Time: first, Kind: clientServed})
	}

	return events
}

// signalMaster sends mfsmaster a signal, and returns when the machine began to.
func (s *scenario) signalMaster(signal string) time.Time {
	command := "kill -" + signal + " " + s.run(s.serving, "pidof mfsmaster")
	console := s.serving.Console()
	before := console.Len()
	typed := s.harm(s.serving, command)

	for _, line := range console.Lines(before) {
		if strings.Contains(line.Text, lab.CommandBeginMarker) {
			return line.At
		}
	}

	return typed
}

// switchOver asks for a switchover to the other replica, and returns when.
func (s *scenario) switchOver() time.Time {
	to := s.otherReplica()
	asked := time.Now()

	// A round may begin while the replicas are compared.
	s.must(s.cluster.SwitchoverNow(s.ctx, s.serving, to.Name))

	return asked
}
