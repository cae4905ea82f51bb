package lab

import (
	"fmt"
	"slices"
	"time"
)

// Step is one step of a failover. It ends with the first event of one of the kinds.
type Step struct {
	Name  string
	Kinds []string
	// Optional steps may be absent from a failover, and then count as taking no time.
	Optional bool
}

// StepTimes returns the duration of each step: the first is measured from zero, and each later one from the end of the
// previous one. The consoles are read independently, so an event may appear to precede that of the previous step; its
// step then counts as taking no time.
func StepTimes(zero time.Time, events []Event, steps []Step) ([]time.Duration, error) {
	events = slices.Clone(events)
	sortEvents(events)

	times := make([]time.Duration, 0, len(steps))
	last := zero

	for _, step := range steps {
		i := slices.IndexFunc(events, func(e Event) bool {
			return slices.Contains(step.Kinds, e.Kind) && !e.Time.Before(zero)
		})
		if i < 0 && step.Optional {
			times = append(times, 0)

			continue
		}

		if i < 0 {
			return nil, fmt.Errorf("step %q has not finished: none of the events %v occurred", step.Name, step.Kinds)
		}

		at := events[i].Time
		times = append(times, max(0, at.Sub(last)))

		if at.After(last) {
			last = at
		}
	}

	return times, nil
}

// Median returns the median and the maximum of the times, or zeros if there are none.
func Median(times []time.Duration) (median, worst time.Duration) {
	if len(times) == 0 {
		return 0, 0
	}

	sorted := slices.Sorted(slices.Values(times))
	middle := len(sorted) / 2

	median = sorted[middle]
	if len(sorted)%2 == 0 {
		median = (sorted[middle-1] + sorted[middle]) / 2
	}

	return median, sorted[len(sorted)-1]
}
