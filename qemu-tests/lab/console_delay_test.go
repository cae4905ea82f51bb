package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOwnerOverlapsIgnoresConsoleDelay(t *testing.T) {
	line := func(node, kind string, at, lag int64) Event {
		return Event{Node: node, Kind: kind, Time: time.UnixMilli(at), lag: time.Duration(lag) * time.Millisecond}
	}

	// Times are in ms. n1's unmount line arrives at 28229; lags are those of the previous line, that line and the
	// next.
	for name, c := range map[string]struct {
		lags     [3]int64
		mounted  int64
		mountLag int64
		overlaps int
	}{
		"the line was delayed":            {[3]int64{453, 1052, 449}, 27841, 0, 0},
		"the unmount was late":            {[3]int64{453, 460, 449}, 27841, 0, 1},
		"both, by a millisecond":          {[3]int64{453, 1052, 449}, 27629, 0, 1},
		"a delayed line hides an overlap": {[3]int64{450, 450, 450}, 28400, 500, 1},
		"the clock was stepped before":    {[3]int64{453, 1052, 1050}, 27841, 0, 1},
		"the clock was stepped after":     {[3]int64{1050, 1052, 449}, 27841, 0, 1},
		"the clock was stepped twice":     {[3]int64{450, 1450, 450}, 27841, 0, 1},
	} {
		n1 := []Event{line("n1", "metadata.mounted", 20000, c.lags[0]), line("n1", "metadata.unmounted", 28229, c.lags[1]), line("n1", "", 43145, c.lags[2])}
		n2 := []Event{line("n2", "", 25000, 0), line("n2", "metadata.mounted", c.mounted, c.mountLag), line("n2", "", 30000, 0)}

		require.Len(t, OwnerOverlaps(removeConsoleDelay(n1), removeConsoleDelay(n2)), c.overlaps, name)
	}
}
