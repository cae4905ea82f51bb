//go:build vm

package faults

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

// TestEveryFault makes TIMES passes (default 1) over the rounds of the catalogue that ONLY matches. FROM is the first
// round, to resume an earlier run. No round starts after DURATION. If the cluster does not recover from a round, that
// round fails and the next one gets a new cluster.
func TestEveryFault(t *testing.T) {
	p := newPass(t)

	for !p.abandoned && !p.finished() {
		// Stays set if go test filters out the subtest, or if the new cluster fails to start.
		p.abandoned = true
		t.Run(fmt.Sprint("from-", p.done+1), p.runOnNewCluster)
	}

	if left := len(p.rounds) - p.done; left > 0 {
		fmt.Printf("%d of %d rounds were not run: resume with FROM=%d\n", left, len(p.rounds), p.done+1)
	}
}

// pass is the progress through the selected rounds of the catalogue.
type pass struct {
	rounds []Round
	seed   uint64
	report *lab.Report
	// done is the number of rounds that were started, or skipped by FROM.
	done int
	// deadline is the time after which no round starts, or zero for none.
	deadline time.Time
	// abandoned is set if no further cluster should be started.
	abandoned bool
}

func newPass(t *testing.T) *pass {
	t.Helper()

	only, err := regexp.Compile(os.Getenv("ONLY"))
	require.NoError(t, err, "ONLY")

	rounds := slices.DeleteFunc(Catalogue(selectedSetup()), func(r Round) bool { return !only.MatchString(r.String()) })
	require.NotEmpty(t, rounds, "nothing in the catalogue matches ONLY=%s", only)

	times, err := strconv.Atoi(cmp.Or(os.Getenv("TIMES"), "1"))
	require.NoError(t, err, "TIMES")
	require.Positive(t, times, "TIMES")

	rounds = slices.Repeat(rounds, times)

	from, err := strconv.Atoi(cmp.Or(os.Getenv("FROM"), "1"))
	require.NoError(t, err, "FROM")
	require.True(t, 0 < from && from <= len(rounds), "FROM: there are rounds 1 to %d", len(rounds))

	// A resumed run keeps the earlier rounds in the report.
	p := &pass{rounds: rounds, seed: seed(t), report: &lab.Report{Name: selectedSetup().reportName("faults"), Partial: from > 1}, done: from - 1}

	if given := os.Getenv("DURATION"); given != "" {
		duration, err := time.ParseDuration(given)
		require.NoError(t, err, "DURATION")
		require.Positive(t, duration, "DURATION")

		p.deadline = time.Now().Add(duration)
	}

	return p
}

// finished reports whether no more rounds should start.
func (p *pass) finished() bool {
	return p.done == len(p.rounds) || !p.deadline.IsZero() && time.Now().After(p.deadline)
}

// runOnNewCluster boots a cluster and runs at least one round, until the pass is finished or a round fails fatally.
func (p *pass) runOnNewCluster(t *testing.T) {
	r, stop := newRun(t, "", p.seed)
	defer stop()

	r.report, r.earlierRounds = p.report, p.done

	defer r.end()
	defer p.finishCluster(r)

	r.boot()

	for r.rounds == 0 || !p.finished() {
		if r.rounds > 0 && r.rounds%checkpointRounds == 0 {
			r.checkpoint()
		}

		p.done++
		r.cluster.Logf("%d of %d", p.done, len(p.rounds))
		r.round(p.rounds[p.done-1])
	}

	r.check(fmt.Sprint("After", p.done), nothingLost)
}

// finishCluster ends the use of a cluster. For rounds that can no longer be read back, it runs the checks that need no
// machine.
func (p *pass) finishCluster(r *run) {
	interrupted := r.ctx.Err() != nil
	p.abandoned = interrupted || r.rounds == 0

	if r.checked < r.rounds {
		r.checkSharedState(map[string]any{})
		r.checkInvariants(map[string]any{})
		r.Errorf("the operations acknowledged in rounds %d to %d were not read back", r.earlierRounds+r.checked+1, r.earlierRounds+r.rounds)
	}

	if interrupted {
		p.done = r.earlierRounds + r.checked
	}
}
