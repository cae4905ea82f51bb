//go:build vm

package peers

import (
	"cmp"
	"context"
	"io"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

const (
	root = "../../build/"
	// timeout stops a wait that hangs. It is not a performance limit.
	timeout = 10 * time.Minute
	// slowRounds limits the rounds of a peer where each one may take minutes, and no target depends on them.
	slowRounds = 3
)

// bench is one run.
type bench struct {
	*testing.B

	ctx context.Context
	// rounds, files and duration are ROUNDS, FILES and DURATION.
	rounds, files int
	duration      time.Duration
	// flushTime is the duration of each disk flush in the running part, or 0 for that of the host's disk.
	flushTime time.Duration
	// powerCuts is Antler's series without files, once a part has measured it.
	powerCuts *Series
}

// BenchmarkPeers measures each part, and fails if a target is missed. With ONLY, the report keeps the earlier results of
// the other parts.
func BenchmarkPeers(b *testing.B) {
	require.True(b, lab.Native(), "the comparison runs in the native lab: use `make bench-peers`")

	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	run := &bench{ctx: ctx, rounds: count(b, "ROUNDS", "20"), files: count(b, "FILES", "1000000")}

	var err error

	run.duration, err = time.ParseDuration(cmp.Or(os.Getenv("DURATION"), "20m"))
	require.True(b, err == nil && run.duration > 0, "DURATION is %q: want a time such as 20m", os.Getenv("DURATION"))

	report := &lab.Report{Name: "peers", Partial: os.Getenv("ONLY") != ""}
	require.NoError(b, report.Begin(root+"reports"))

	for _, part := range parts {
		b.Run(part.name, func(b *testing.B) {
			run.B = b
			verdict := NewVerdict(part.name, part.promise)

			// Also after a fatal error, so that the report does not keep an earlier result.
			defer func() {
				verdict.Require(!b.Failed(), "the measurement failed: see the output")
				report.Add(verdict.Case())

				for _, failure := range verdict.Case().Failures {
					b.Error(failure)
				}

				require.NoError(b, report.Write(root+"reports", io.Discard))
			}()

			part.measure(run, verdict)
		})

		require.NoError(b, ctx.Err())
	}

	require.NotEmpty(b, report.Cases, "ONLY matches no part")
	require.NoError(b, report.Write(root+"reports", os.Stdout))
}

// count returns the positive number in an environment variable.
func count(b *testing.B, variable, fallback string) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), fallback))
	require.True(b, err == nil && n > 0, "%s is %q: want a positive integer", variable, os.Getenv(variable))

	return n
}

var parts = []struct {
	name, promise string
	measure       func(*bench, *Verdict)
}{
	{"PowerCut", "after a power cut of the active node, the median gap is at most 1/4 of SaunaFS's as shipped, and below that of tuned SaunaFS; the worst is at most twice the median", (*bench).powerCut},
	{"ManyFiles", "with many files, that gap is at most 1.2 times as long", (*bench).manyFiles},
	{"Switchover", "the gap of a switchover is at most 1/4 of that of a power cut", (*bench).switchover},
	{"MasterKilled", "the gap after mfsmaster is killed is at most 1/2 of that of a power cut", (*bench).masterKilled},
	{"AllNodes", "after a power cut of all nodes, the cluster starts by itself with every acknowledged operation", (*bench).allNodes},
	{"Namespace", "16 clients change names at least twice as fast as with one stock mfsmaster that flushes each change", (*bench).namespace},
	{"SlowDisks", "that also holds on disks that take 2 ms for a flush", (*bench).slowDisks},
	{"Saturation", "busy processors and a busy disk cause no failover", (*bench).saturation},
	{"Memory", "with many files, antlerd stays below 100 MB, during a snapshot transfer too", (*bench).memory},
}

// baseline returns Antler's gaps after a power cut without files, which is measured once in a run.
func (b *bench) baseline() Series {
	if b.powerCuts == nil {
		series := b.repeat(b.rounds, b.antler(0), (*bench).cutActive)
		b.powerCuts = &series
	}

	return *b.powerCuts
}

func (b *bench) powerCut(v *Verdict) {
	ours := b.baseline()
	v.Safe("antler", ours)

	shipped := b.repeat(b.rounds, b.saunafs(asShipped), (*bench).cutActive)
	v.Set("saunafs", shipped.Figures())

	tuned := b.repeat(b.rounds, b.saunafs(withShortTimers), (*bench).cutActive)
	v.Set("saunafs_tuned", tuned.Figures())
	v.Set("saunafs_version", b.version(saunafsPeer))

	v.AtMost("ratio_to_saunafs", ours.Median(), shipped.Median(), 0.25)
	v.AtMost("ratio_to_saunafs_tuned", ours.Median(), tuned.Median(), 1)
	v.AtMost("worst_to_median", ours.Worst(), ours.Median(), 2)
}

func (b *bench) manyFiles(v *Verdict) {
	v.Set("files", b.files)
	b.compareWithBaseline(v, b.repeat(b.rounds, b.antler(b.files), (*bench).cutActive), 1.2)
}

func (b *bench) switchover(v *Verdict) {
	b.compareWithBaseline(v, b.repeat(b.rounds, b.antler(0), (*bench).switchOver), 0.25)
}

func (b *bench) masterKilled(v *Verdict) {
	b.compareWithBaseline(v, b.repeat(b.rounds, b.antler(0), (*bench).killMaster), 0.5)
}

func (b *bench) compareWithBaseline(v *Verdict, series Series, limit float64) {
	v.Safe("antler", series)
	v.Safe("antler_power_cut", b.baseline())
	v.AtMost("ratio_to_power_cut", series.Median(), b.baseline().Median(), limit)
}

func (b *bench) allNodes(v *Verdict) {
	v.Safe("antler", b.repeat(b.rounds, b.antler(0), (*bench).cutAll))
	v.Set("saunafs", b.repeat(min(b.rounds, slowRounds), b.saunafs(asShipped), (*bench).cutAll).Figures())
}
