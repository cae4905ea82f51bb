//go:build vm

package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// gapTargets are the goals for the current build's median gap, as a fraction of the release's. Files are only ever
// added, so the counts ascend.
var gapTargets = []struct {
	files int
	ratio float64
}{{0, 0.75}, {1_000_000, 0.4}}

// powerCutSteps are the steps of a takeover that both builds report.
var powerCutSteps = []lab.Step{
	{Name: "granted", Kinds: []string{"authority.granted"}},
	{Name: "promoted", Kinds: []string{"replication.promoted"}},
	{Name: "mounted", Kinds: []string{"metadata.mounted"}},
	{Name: "started", Kinds: []string{"metadata.master-started"}},
	{Name: "answers", Kinds: []string{"metadata.master-answering"}},
	{Name: "announced", Kinds: []string{"address.announced"}},
}

const (
	defaultRounds = 5
	// minOps is the number of acknowledged operations that shows that the workload is served.
	minOps = 5
	// takeoverTimeout limits the wait for the events of one takeover.
	takeoverTimeout = 2 * time.Minute
)

// BenchmarkPowerCutAgainstRelease cuts the power of the active node ROUNDS times for each file count, first in a cluster
// of the current build and then in one of the release, and compares the medians of the clients' longest gap. It fails if
// a target is missed.
func BenchmarkPowerCutAgainstRelease(b *testing.B) {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), strconv.Itoa(defaultRounds)))
	require.True(b, err == nil && rounds > 0, "ROUNDS is %q: want a positive integer", os.Getenv("ROUNDS"))

	report := &lab.Report{Name: "against-release"}
	require.NoError(b, report.Begin(currentBuild+"reports"))

	current := (&gapRun{B: b, report: report, name: "Current", build: currentBuild, rounds: rounds}).measure()
	release := (&gapRun{B: b, report: report, name: "Release", build: releaseBuild, rounds: rounds}).measure()

	for i, target := range gapTargets {
		ratio := current[i].Seconds() / release[i].Seconds()
		result := lab.Case{
			Name: fmt.Sprint("Ratio/", target.files), Passed: ratio <= target.ratio, Figures: map[string]any{"ratio": ratio},
			Promise: fmt.Sprintf("with %d files, the gap is at most %.2f times the release's", target.files, target.ratio),
		}

		if report.Add(result); !result.Passed {
			b.Errorf("with %d files, the gap is %.2f times the release's; the target is %.2f", target.files, ratio, target.ratio)
		}
	}

	require.NoError(b, report.Write(currentBuild+"reports", os.Stdout))
}

// gapRun is the measurement of one build.
type gapRun struct {
	*testing.B

	report      *lab.Report
	name, build string
	rounds      int

	cluster  *lab.Booted
	workload *lab.Workload
	// faults are the windows of the power cuts so far.
	faults []history.Window
}

// measure boots a cluster, and returns the median gap for each of gapTargets.
func (g *gapRun) measure() (medians []time.Duration) {
	ctx, cancel := context.WithTimeout(g.Context(), longTimeout+time.Duration(g.rounds)*checkTimeout)
	defer cancel()

	image, err := lab.OpenImage(g.build + "image")
	require.NoError(g, err)

	options := lab.Options{
		Dir: currentBuild + "lab/upgrade", Image: image, Agent: currentBuild + "lab/agent", Seed: 1, Progress: os.Stdout,
		ConfigGenerator: g.build + "bin/antlerctl",
	}
	options.SizeForFiles(gapTargets[len(gapTargets)-1].files)

	if g.cluster, err = lab.Boot(ctx, options); g.cluster != nil {
		defer g.cluster.Close()
	}

	require.NoError(g, err)

	g.workload, err = g.cluster.Machine("n3").StartWorkload(ctx, g.cluster.Volume+"/gap", 1, lab.LightLoad())
	require.NoError(g, err)

	for _, target := range gapTargets {
		require.NoError(g, g.cluster.Fill(ctx, target.files))

		medians = append(medians, g.powerCuts(ctx, target.files))
	}

	if g.build == currentBuild {
		g.killMaster(ctx)
	}

	g.checkNoLoss(ctx)

	return medians
}

// powerCuts runs the rounds for one file count, reports them, and returns the median gap.
func (g *gapRun) powerCuts(ctx context.Context, files int) time.Duration {
	times := map[string][]time.Duration{}
	marks, began := g.cluster.Marks(), time.Now()

	for round := range g.rounds {
		gap, steps := g.powerCut(ctx)
		g.cluster.Logf("%s, %d files, round %d of %d: longest client gap %.1f s, steps %v", g.name, files, round+1, g.rounds, gap.Seconds(), steps)

		times["gap"] = append(times["gap"], gap)
		for i, step := range powerCutSteps {
			times[step.Name] = append(times[step.Name], steps[i])
		}
	}

	figures := map[string]any{"rounds": g.rounds, "followers_promoted": g.promotions(marks, began)}

	for name, all := range times {
		median, worst := lab.Median(all)
		figures[name+"_ms_median"], figures[name+"_ms_worst"] = median.Milliseconds(), worst.Milliseconds()
	}

	g.report.Add(lab.Case{
		Name: fmt.Sprint(g.name, "/", files), Passed: true, Figures: figures,
		Promise: fmt.Sprintf("%s: service resumes after each power cut, with %d files", g.name, files),
	})
	require.NoError(g, g.report.Write(currentBuild+"reports", io.Discard))

	median, _ := lab.Median(times["gap"])

	return median
}

// awaitReady waits until the cluster has recovered from the previous round, and returns the active node.
func (g *gapRun) awaitReady(ctx context.Context) *lab.Machine {
	require.NoError(g, g.cluster.AwaitSettled(ctx))

	if g.build == currentBuild {
		require.NoError(g, g.cluster.AwaitFollower(ctx))
	}

	active, err := g.cluster.AwaitServing(ctx, "")
	require.NoError(g, err)

	// Otherwise the wait for the follower would decide whether a verify competes with the takeover.
	require.NoError(g, g.cluster.AwaitVerifyStarted(ctx, active))
	require.NoError(g, g.workload.AwaitAcknowledged(ctx, time.Now(), minOps))

	return active
}

// powerCut runs one round, and returns the longest gap and the duration of each of powerCutSteps.
func (g *gapRun) powerCut(ctx context.Context) (gap time.Duration, steps []time.Duration) {
	active := g.awaitReady(ctx)
	marks, before := g.cluster.Marks(), time.Now()
	cut := g.cluster.PowerCut(active)
	g.faults = append(g.faults, history.Window{From: before, To: time.Now()})

	// The node stays off meanwhile, so that its boot does not slow the takeover.
	for unfinished := true; unfinished; {
		require.NoError(g, g.workload.AwaitAcknowledged(ctx, time.Now(), minOps))

		times, err := lab.StepTimes(cut, g.cluster.EventsSince(marks, before), powerCutSteps)
		steps, unfinished = times, err != nil

		require.False(g, unfinished && time.Since(cut) > takeoverTimeout, "no complete takeover within %s: %v", takeoverTimeout, err)
	}

	gap = history.GapAround(g.workload.Ops(), cut, time.Now())

	require.NoError(g, g.cluster.PowerOn(ctx, active))

	return gap, steps
}

// killMaster checks that a master with many files is replaced by the other node's follower, and reports the gap.
func (g *gapRun) killMaster(ctx context.Context) {
	active := g.awaitReady(ctx)
	marks, before := g.cluster.Marks(), time.Now()

	_, err := active.Console().Run(ctx, lab.SignalMaster("KILL"))
	require.NoError(g, err)

	g.faults = append(g.faults, history.Window{From: before, To: time.Now()})
	require.NoError(g, g.workload.AwaitAcknowledged(ctx, time.Now(), minOps))

	promoted := g.promotions(marks, before) == 1
	if !promoted {
		g.Error("the killed master was not replaced by the follower")
	}

	g.report.Add(lab.Case{
		Name: "MasterKilled", Promise: "a killed master with many files fails over to the follower", Passed: promoted,
		Figures: map[string]any{"gap_ms": history.GapAround(g.workload.Ops(), before, time.Now()).Milliseconds()},
	})
}

// promotions returns the number of followers that have been promoted since the marks.
func (g *gapRun) promotions(marks map[string]int, since time.Time) int {
	return len(slices.DeleteFunc(g.cluster.EventsSince(marks, since), func(e lab.Event) bool { return e.Kind != "metadata.follower-promoted" }))
}

func (g *gapRun) checkNoLoss(ctx context.Context) {
	require.NoError(g, g.cluster.AwaitSettled(ctx))
	require.NoError(g, g.workload.Stop(ctx))

	result, err := g.workload.Check(ctx, g.cluster.Machine("n1"), g.faults...)
	require.NoError(g, err)
	require.True(g, result.OK(), "lost %v, altered %v, undone %v", result.Lost, result.Altered, result.Undone)

	if g.build == currentBuild {
		require.Empty(g, slices.Concat(result.Repeated, result.Unexpected, result.Failed), "programs saw errors")
	}

	g.report.Add(lab.Case{
		Name: g.name + "/NothingLost", Promise: g.name + ": no acknowledged operation is lost", Passed: true,
		Figures: map[string]any{"acknowledged": result.Acknowledged, "errors": result.Errors + result.Interrupted},
	})
}
