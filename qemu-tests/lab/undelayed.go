package lab

import (
	"slices"
	"time"
)

const (
	// steadyFor: within that a guest's clock drifts by too little to matter.
	steadyFor = 30 * time.Second
	// clockStep is the difference in lag that is put down to the clock, not to the console: less than the shortest pause.
	clockStep = 900 * time.Millisecond
)

// undelayed dates the events of one console by when they happened: a busy guest prints a line half a second later.
//
// A line's lag is its delay plus the offset of the guest's clock, so what it lags more than the quickest line near it is
// delay. Lines before it and after it must both say so, since the clock may have been stepped on one side.
func undelayed(events []Event) []Event {
	dated := slices.Clone(events)

	for i := range dated {
		dated[i].Time = events[i].Time.Add(-min(heldUp(events, i, -1), heldUp(events, i, +1)))

		if i > 0 && dated[i].Time.Before(dated[i-1].Time) {
			dated[i].Time = dated[i-1].Time
		}
	}

	return dated
}

// heldUp is how much more event i lags than the quickest of its neighbours in one direction.
func heldUp(events []Event, i, direction int) time.Duration {
	var most time.Duration

	for j := i + direction; j >= 0 && j < len(events); j += direction {
		more := events[i].lag - events[j].lag
		if more >= clockStep || events[i].Time.Sub(events[j].Time).Abs() > steadyFor {
			break
		}

		most = max(most, more)
	}

	return most
}
