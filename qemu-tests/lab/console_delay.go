package lab

import (
	"slices"
	"time"
)

const (
	// driftWindow is the period within which the drift of a guest's clock is negligible.
	driftWindow = 30 * time.Second
	// clockStep is the smallest difference in lag that is attributed to a clock step instead of a console delay. It is
	// less than the shortest pause of a machine.
	clockStep = 900 * time.Millisecond
)

// removeConsoleDelay corrects the times of one console's events to when they happened: a busy guest may print a line
// half a second late.
//
// A line's lag is its delay plus the offset of the guest's clock, so any lag beyond that of the fastest nearby line is
// delay. The lines before it and those after it must agree, because the clock may have been stepped on one side.
func removeConsoleDelay(events []Event) []Event {
	dated := slices.Clone(events)

	for i := range dated {
		dated[i].Time = events[i].Time.Add(-min(excessLag(events, i, -1), excessLag(events, i, +1)))

		if i > 0 && dated[i].Time.Before(dated[i-1].Time) {
			dated[i].Time = dated[i-1].Time
		}
	}

	return dated
}

// excessLag returns how much more event i lags than the fastest of its neighbors in one direction.
func excessLag(events []Event, i, direction int) time.Duration {
	var most time.Duration

	for j := i + direction; j >= 0 && j < len(events); j += direction {
		more := events[i].lag - events[j].lag
		if more >= clockStep || events[i].Time.Sub(events[j].Time).Abs() > driftWindow {
			break
		}

		most = max(most, more)
	}

	return most
}
