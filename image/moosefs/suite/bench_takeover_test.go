//go:build packages

package suite

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
	"antler/image/moosefs/workload"
)

var (
	benchRounds    = flag.Int("rounds", 10, "takeovers for each gap; the stock cold start gets a third of them")
	benchTakeovers = flag.Int("takeovers", 500, "takeovers under the namespace workload")
	benchChunks    = flag.Int("chunks", 100_000, "files with a chunk, which each of two chunkservers has; at most 100,000")
	benchReport    = flag.String("report", "", "file for the results, as JSON")
)

// The targets are ratios of medians.
const (
	targetAgainstStock = 1.0 / 8
	targetGrowth       = 1.5
)

// takeoverReport is the content of takeover.json. A part that -bench excludes is omitted.
type takeoverReport struct {
	Chunks       int             `json:"chunks"`
	Gaps         map[string]gaps `json:"gaps,omitempty"`
	AgainstStock *ratio          `json:"promotedAgainstStockColdStart,omitempty"`
	Growth       *ratio          `json:"millionAgainstHundredThousandFiles,omitempty"`
	Workload     *workloadResult `json:"namespaceWorkload,omitempty"`
	Identity     *identity       `json:"promotedAgainstColdMetadata,omitempty"`
}

type ratio struct {
	Ratio  float64 `json:"ratio"`
	Target float64 `json:"target"`
	Met    bool    `json:"met"`
}

// gaps describes the rounds of one kind of takeover. Times are in milliseconds, and medians unless named otherwise.
type gaps struct {
	// Rounds has each round's longest gap of the writer or the reader.
	Rounds []float64 `json:"roundsMs"`
	Median float64   `json:"medianMs"`
	Worst  float64   `json:"worstMs"`
	Writer float64   `json:"writerMs"`
	Reader float64   `json:"readerMs"`
	// Exited and Answered count from the SIGKILL, to the old master's exit and to the new master's first response.
	Exited   float64 `json:"oldMasterExitedMs"`
	Answered float64 `json:"newMasterAnsweredMs"`
	Errors   int     `json:"clientErrors"`
}

type workloadResult struct {
	Takeovers  int      `json:"takeovers"`
	Operations int      `json:"operations"`
	Errors     []string `json:"errors"`
}

// gapKind is one way to replace a killed master.
type gapKind struct {
	build    testcluster.Build
	files    int
	promoted bool
}

// BenchmarkTakeover measures takeovers on this host, without antlerd, DRBD or a network: "make bench-takeover". It
// fails if a client sees an error, if a promoted follower differs from a cold start, or if a target is missed.
func BenchmarkTakeover(b *testing.B) {
	report := takeoverReport{Chunks: *benchChunks, Gaps: map[string]gaps{}}
	defer report.write(b)

	b.Run("Identity", func(b *testing.B) {
		report.Identity = new(compareWithColdStart(b, rand.Uint64()))
		require.True(b, report.Identity.Identical, "%+v", report.Identity)
	})
	b.Run("Errors", func(b *testing.B) {
		report.Workload = new(countErrors(b, *benchTakeovers))
		require.Empty(b, report.Workload.Errors)
	})
	b.Run("Gap", func(b *testing.B) {
		chunks := synthesizeChunks(b, *benchChunks)
		measure := func(name string, kind gapKind, rounds int) {
			b.Run(name, func(b *testing.B) { report.Gaps[name] = kind.measure(b, chunks, rounds) })
		}
		measure("promoted-100000", gapKind{testcluster.Ours, 100_000, true}, *benchRounds)
		measure("promoted-1000000", gapKind{testcluster.Ours, 1_000_000, true}, *benchRounds)
		measure("cold-1000000", gapKind{testcluster.Ours, 1_000_000, false}, (*benchRounds+2)/3)
		measure("stock-cold-1000000", gapKind{testcluster.Stock, 1_000_000, false}, (*benchRounds+2)/3)
	})
	report.AgainstStock = report.compare(b, "promoted-1000000", "stock-cold-1000000", targetAgainstStock)
	report.Growth = report.compare(b, "promoted-1000000", "promoted-100000", targetGrowth)
}

func (r *takeoverReport) compare(b *testing.B, name, reference string, target float64) *ratio {
	if r.Gaps[name].Median == 0 || r.Gaps[reference].Median == 0 {
		return nil
	}
	found := r.Gaps[name].Median / r.Gaps[reference].Median
	if found > target {
		b.Errorf("the gap of %s is %.3f times that of %s, but the target is %.3f", name, found, reference, target)
	}
	return &ratio{Ratio: math.Round(found*1000) / 1000, Target: target, Met: found <= target}
}

func (r *takeoverReport) write(b *testing.B) {
	text, err := json.MarshalIndent(r, "", "  ")
	require.NoError(b, err)
	fmt.Printf("%s\n", text)
	if *benchReport != "" {
		require.NoError(b, os.WriteFile(*benchReport, append(text, '\n'), 0o644))
	}
}

// startAsOnNodes starts a master with the settings that antlerd gives it, and a chunkserver on each disk.
func startAsOnNodes(c *testcluster.Cluster, build testcluster.Build, disks ...string) *testcluster.Process {
	master := c.Master(testcluster.Options{Build: build, Config: []string{
		"ANTLER_STARTUP_WAIT=0", "ANTLER_CHUNKSERVER_COUNT_FILE=" + c.File(fmt.Sprint(len(disks))),
	}})
	for _, disk := range disks {
		c.Chunkserver(testcluster.Options{Build: build, Dir: disk})
	}
	c.AwaitChunkservers(len(disks))
	return master
}

// follow returns a standby whose follower has caught up with the master.
func follow(c *testcluster.Cluster, master *testcluster.Process) *testcluster.Standby {
	standby := c.Standby(testcluster.Options{Config: master.Config})
	standby.Follow()
	standby.AwaitFollower()
	return standby
}

// measure kills the master in each round, and starts or promotes the next as soon as it has exited.
func (k gapKind) measure(b *testing.B, chunks string, rounds int) gaps {
	c := testcluster.New(b)
	synthesizeImage(b, c, k.files, *benchChunks)
	master := startAsOnNodes(c, k.build, linkChunks(b, chunks, *benchChunks), linkChunks(b, chunks, *benchChunks))
	awaitRegistered(b, c)
	clients := startBenchClients(b, c.Mount(testcluster.Options{Build: k.build}).Dir, *benchChunks)

	var both, writer, reader, exited, answered []time.Duration
	for round := range rounds {
		var standby *testcluster.Standby
		if k.promoted {
			standby = follow(c, master)
		}
		awaitServed(b, clients)
		// MooseFS's timers fire on the second, so spread the rounds over it.
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + time.Second*time.Duration(round)/time.Duration(rounds))))

		killed := time.Now()
		master.Kill()
		c.AwaitUnlocked()
		exited = append(exited, time.Since(killed))
		if k.promoted {
			_, err := standby.TakeOver()
			require.NoError(b, err)
			master = standby.Process
		} else {
			master.Start()
		}
		c.AwaitMaster()
		answered = append(answered, time.Since(killed))

		// A client can stall again for as long as the chunkservers register.
		awaitRegistered(b, c)
		awaitServed(b, clients)
		writer, reader = append(writer, clients.longestGap("writer", killed)), append(reader, clients.longestGap("reader", killed))
		both = append(both, max(writer[round], reader[round]))
	}

	result := gaps{
		Median: medianMs(both), Worst: toMs(slices.Max(both)), Writer: medianMs(writer), Reader: medianMs(reader),
		Exited: medianMs(exited), Answered: medianMs(answered), Errors: len(clients.failures()),
	}
	for _, gap := range both {
		result.Rounds = append(result.Rounds, toMs(gap))
	}
	if k.build != testcluster.Stock && result.Errors > 0 {
		b.Errorf("the clients saw errors: %s", clients.failures())
	}
	return result
}

// awaitRegistered waits until both chunkservers have reported all their chunks.
func awaitRegistered(b *testing.B, c *testcluster.Cluster) {
	testcluster.Await(b, "the chunkservers to register their chunks", func() bool {
		servers, err := c.Client().Chunkservers(b.Context())
		return err == nil && len(servers) == 2 && int(min(servers[0].Chunks, servers[1].Chunks)) >= *benchChunks
	})
}

func awaitServed(b *testing.B, clients *benchClients) {
	now := time.Now()
	testcluster.Await(b, "the clients to be served", func() bool { return clients.servedSince(now) })
}

func toMs(d time.Duration) float64 { return math.Round(d.Seconds()*1e4) / 10 }

func medianMs(all []time.Duration) float64 {
	sorted := slices.Sorted(slices.Values(all))
	return toMs((sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2)
}

// countErrors promotes one follower after another under the checked namespace workload.
func countErrors(tb testing.TB, takeovers int) workloadResult {
	// saveEvery keeps the changelog that each new follower replays short.
	const workers, saveEvery = 4, 20

	c := testcluster.New(tb)
	master := startAsOnNodes(c, testcluster.Ours, tb.TempDir(), tb.TempDir())
	w := workload.Start(c.Mount(testcluster.Options{}).Dir, workers, rand.Uint64())
	awaitProgress := func() {
		ctx, cancel := context.WithTimeout(tb.Context(), testcluster.Timeout)
		defer cancel()
		require.NoError(tb, w.Await(ctx))
	}

	for round := range takeovers {
		standby := follow(c, master)
		if round%saveEvery == saveEvery-1 {
			require.NoError(tb, c.Client().Save(tb.Context(), c.Addr(testcluster.MetaloggerPort)))
		}
		awaitProgress()
		master.Kill()
		_, err := standby.TakeOver()
		require.NoError(tb, err, "takeover %d", round)
		master = standby.Process
	}
	awaitProgress()

	result := workloadResult{Takeovers: takeovers, Operations: w.Operations(), Errors: []string{}}
	for _, err := range append(w.Stop(), w.Verify(c.Mount(testcluster.Options{}).Dir)...) {
		result.Errors = append(result.Errors, err.Error())
	}
	return result
}

func TestPromotionsUnderWorkload(t *testing.T) {
	t.Parallel()
	require.Empty(t, countErrors(t, 10).Errors)
}
