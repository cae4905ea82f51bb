package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
)

func TestTheShorterWordBinds(t *testing.T) {
	const short, long = 20 * time.Second, 40 * time.Second

	on := func(boot string, ttl time.Duration) fsm.Guard {
		return fsm.Guard{Boot: boot, TTLMS: ttl.Milliseconds()}
	}

	for name, tc := range map[string]struct {
		offer    time.Duration
		recorded fsm.Guard
		want     time.Duration
	}{
		"offered and not recorded yet": {long, fsm.Guard{}, long},
		"made longer":                  {long, on("b", short), short},
		"made shorter":                 {short, on("b", long), short},
		"taken back, still recorded":   {0, on("b", long), long},
		"taken back":                   {0, fsm.Guard{}, 0},
		"of the last boot":             {0, on("a", long), 0},
		"of the last boot, and new":    {short, on("a", long), short},
	} {
		require.Equal(t, tc.want, GuardTTL(tc.offer, tc.recorded, "b"), name)
	}
}
