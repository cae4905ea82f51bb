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

// TestEveryFault makes one pass over the catalogue, or as many as TIMES says over what
// ONLY matches of it. FROM is the round to begin with, where a run before this one has ended; after
// DURATION no more are begun. A round from which the cluster doesn't come back fails, and the next one
// gets a new cluster.
func TestEveryFault(t *testing.T) {
	p := newPass(t)

	for !p.abandoned && !p.over() {
		// Where go test leaves it out, or not even a new cluster gets to work, nothing says otherwise.
		p.abandoned = true
		t.Run(fmt.Sprint("from-", p.done+1), p.onOneCluster)
	}

	if left := len(p.rounds) - p.done; left > 0 {
		fmt.Printf("%d of %d rounds were not run: FROM=%d goes on with them\n", left, len(p.rounds), p.done+1)
	}
}

// pass over rounds of the catalogue.
type pass struct {
	rounds []Round
	seed   uint64
	report *lab.Report
	// done is how many rounds were begun, or left out by FROM.
	done int
	// until is when no more are begun; zero for never.
	until time.Time
	// abandoned: no other cluster is to be tried.
	abandoned bool
}

func newPass(t *testing.T) *pass {
	t.Helper()

	only, err := regexp.Compile(os.Getenv("ONLY"))
	require.NoError(t, err, "ONLY")

	rounds := slices.DeleteFunc(Catalogue(), func(r Round) bool { return !only.MatchString(r.String()) })
	require.NotEmpty(t, rounds, "nothing in the catalogue matches ONLY=%s", only)

	times, err := strconv.Atoi(cmp.Or(os.Getenv("TIMES"), "1"))
	require.NoError(t, err, "TIMES")
	require.Positive(t, times, "TIMES")

	rounds = slices.Repeat(rounds, times)

	from, err := strconv.Atoi(cmp.Or(os.Getenv("FROM"), "1"))
	require.NoError(t, err, "FROM")
	require.True(t, 0 < from && from <= len(rounds), "FROM: there are rounds 1 to %d", len(rounds))

	// One that goes on keeps what the report has of the rounds before.
	p := &pass{rounds: rounds, seed: seed(t), report: &lab.Report{Name: "faults", Partial: from > 1}, done: from - 1}

	if given := os.Getenv("DURATION"); given != "" {
		duration, err := time.ParseDuration(given)
		require.NoError(t, err, "DURATION")
		require.Positive(t, duration, "DURATION")

		p.until = time.Now().Add(duration)
	}

	return p
}

// over reports whether no more rounds are to be begun.
func (p *pass) over() bool {
	return p.done == len(p.rounds) || !p.until.IsZero() && time.Now().After(p.until)
}

// onOneCluster makes rounds, at least one, until the pass is over or one of them fails for good.
func (p *pass) onOneCluster(t *testing.T) {
	r, stop := newRun(t, "", p.seed)
	defer stop()

	r.report, r.before = p.report, p.done

	defer r.end()
	defer p.leave(r)

	r.boot()

	for r.rounds == 0 || !p.over() {
		if r.rounds > 0 && r.rounds%chapter == 0 {
			r.endChapter()
		}

		p.done++
		r.cluster.Logf("%d of %d", p.done, len(p.rounds))
		r.round(p.rounds[p.done-1])
	}

	r.check(fmt.Sprint("After", p.done), nothingLost)
}

// leave a cluster. Of rounds that can't be read back any more all is checked that needs no machine.
func (p *pass) leave(r *run) {
	interrupted := r.ctx.Err() != nil
	p.abandoned = interrupted || r.rounds == 0

	if r.checked < r.rounds {
		r.shared(map[string]any{})
		r.neverTwo(map[string]any{})
		r.Errorf("what was acknowledged in rounds %d to %d was not read back", r.before+r.checked+1, r.before+r.rounds)
	}

	if interrupted {
		p.done = r.before + r.checked
	}
}
