package authority

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
	"antler/services/timing"
)

func TestNewLeaderKeepsTheTimesOfEarlierFailures(t *testing.T) {
	began := time.Unix(1000, 0)
	now := began
	a := &Authority{config: Config{Timing: timing.Default().ForSharedLog(), Now: func() time.Time { return now }}, changed: make(chan struct{})}

	failedIn := func(epoch uint64) fsm.State {
		return fsm.State{GiveUps: map[string]fsm.GiveUp{"n1": {Epoch: epoch, Failed: true, Streak: 1}, "n2": {Epoch: 1}}}
	}

	a.adoptStateLocked(failedIn(2), 1)

	now = now.Add(time.Hour)

	a.adoptStateLocked(failedIn(2), 2)
	require.Equal(t, map[string]time.Time{"n1": began}, a.knownFailures(failedIn(2)))
	require.Empty(t, a.knownFailures(failedIn(3)), "the node has failed again since")

	a.adoptStateLocked(failedIn(3), 3)
	require.Equal(t, map[string]time.Time{"n1": now}, a.knownFailures(failedIn(3)))

	a.config.Timing = timing.Default()
	require.Empty(t, a.knownFailures(failedIn(3)), "with DRBD, the backoff counts from the election")
}
