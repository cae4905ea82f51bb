// Package peers measures Antler's raft engine beside SaunaFS with uRaft and a stock mfsmaster (`make bench-peers`). All
// run in the native lab, with the same disks, network and workload. Every ratio compares figures of one run, because
// the speed of a host changes from hour to hour.
package peers

import (
	"fmt"
	"math"
	"time"

	"antler/qemu-tests/lab"
)

// Series is the result of one fault that was repeated on one system.
type Series struct {
	// Gaps has the client's longest wait in each round. After a power cut of all nodes, that is the time from power-on
	// to a serving master.
	Gaps []time.Duration
	// Acknowledged, Lost and Errors count operations. Lost includes those that were altered, undone or unreadable.
	Acknowledged, Lost, Errors int
	// Outages counts the rounds after which service did not resume. Their gap is the time that was waited.
	Outages int
	// Rebuilds counts the times that a node did not rejoin by itself, so that the next round needed a new cluster.
	Rebuilds int
}

// Median returns the median gap.
func (s Series) Median() time.Duration {
	median, _ := lab.Median(s.Gaps)

	return median
}

// Worst returns the longest gap.
func (s Series) Worst() time.Duration {
	_, worst := lab.Median(s.Gaps)

	return worst
}

// Figures returns the series as it appears in the report.
func (s Series) Figures() map[string]any {
	gaps := make([]int64, len(s.Gaps))
	for i, gap := range s.Gaps {
		gaps[i] = gap.Milliseconds()
	}

	return map[string]any{
		"median_ms": s.Median().Milliseconds(), "worst_ms": s.Worst().Milliseconds(), "gaps_ms": gaps,
		"acknowledged": s.Acknowledged, "lost": s.Lost, "errors": s.Errors, "outages": s.Outages, "rebuilds": s.Rebuilds,
	}
}

// Verdict collects the figures and the missed targets of one case of the report.
type Verdict struct{ result lab.Case }

// NewVerdict starts a case.
func NewVerdict(name, promise string) *Verdict {
	return &Verdict{lab.Case{Name: name, Promise: promise, Figures: map[string]any{}}}
}

// Case returns the case, which has passed if no target was missed.
func (v *Verdict) Case() lab.Case {
	v.result.Passed = len(v.result.Failures) == 0

	return v.result
}

// Set adds a figure.
func (v *Verdict) Set(name string, value any) { v.result.Figures[name] = value }

// Require records a failure unless the condition holds.
func (v *Verdict) Require(holds bool, format string, args ...any) {
	if !holds {
		v.result.Failures = append(v.result.Failures, fmt.Sprintf(format, args...))
	}
}

// Safe adds a series of Antler, which must have recovered by itself from every round, without loss or client errors.
func (v *Verdict) Safe(name string, s Series) {
	v.Set(name, s.Figures())
	v.Require(s.Acknowledged > 0, "%s: no operation was acknowledged", name)
	v.Require(s.Lost == 0, "%s: %d acknowledged operations were lost", name, s.Lost)
	v.Require(s.Errors == 0, "%s: %d operations failed", name, s.Errors)
	v.Require(s.Outages+s.Rebuilds == 0, "%s: the cluster did not recover by itself %d times", name, s.Outages+s.Rebuilds)
}

// Ratio adds the quotient of two figures, and returns it. Without both figures it fails, and returns NaN.
func (v *Verdict) Ratio(name string, figure, base float64) float64 {
	if figure <= 0 || base <= 0 {
		v.Require(false, "%s: cannot compare %g with %g", name, figure, base)

		return math.NaN()
	}

	v.Set(name, math.Round(figure/base*1000)/1000)

	return figure / base
}

// AtMost adds the ratio of two times, which must not exceed the limit.
func (v *Verdict) AtMost(name string, figure, base time.Duration, limit float64) {
	ratio := v.Ratio(name, figure.Seconds(), base.Seconds())
	v.Require(ratio <= limit, "%s is %.2f; the target is at most %g", name, ratio, limit)
}
