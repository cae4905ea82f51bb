package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMountsAreComparedByWhenTheyHappened(t *testing.T) {
	line := func(node, kind string, at, lag int64) Event {
		return Event{Node: node, Kind: kind, Time: time.UnixMilli(at), lag: time.Duration(lag) * time.Millisecond}
	}

	// In ms. n1's line of its unmount comes at 28229; lags are of the line before, of that one, and of the next.
	for name, c := range map[string]struct {
		lags     [3]int64
		mounted  int64
		mountLag int64
		overlaps int
	}{
		"the line was held up":            {[3]int64{453, 1052, 449}, 27841, 0, 0},
		"the unmount was late":            {[3]int64{453, 460, 449}, 27841, 0, 1},
		"both, by a millisecond":          {[3]int64{453, 1052, 449}, 27629, 0, 1},
		"a held up line hides an overlap": {[3]int64{450, 450, 450}, 28400, 500, 1},
		"the clock was stepped before":    {[3]int64{453, 1052, 1050}, 27841, 0, 1},
		"the clock was stepped after":     {[3]int64{1050, 1052, 449}, 27841, 0, 1},
		"the clock went there and back":   {[3]int64{450, 1450, 450}, 27841, 0, 1},
	} {
		n1 := []Event{line("n1", "metadata.mounted", 20000, c.lags[0]), line("n1", "metadata.unmounted", 28229, c.lags[1]), line("n1", "", 43145, c.lags[2])}
		n2 := []Event{line("n2", "", 25000, 0), line("n2", "metadata.mounted", c.mounted, c.mountLag), line("n2", "", 30000, 0)}

		require.Len(t, Owners(undelayed(n1), undelayed(n2)), c.overlaps, name)
	}
}
