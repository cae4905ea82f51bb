package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
)

func TestGuardTTLIsShorterOfOfferedAndRecorded(t *testing.T) {
	const short, long = 20 * time.Second, 40 * time.Second

	on := func(boot string, ttl time.Duration) fsm.Guard {
		return fsm.Guard{Boot: boot, TTLMS: ttl.Milliseconds()}
	}

	for name, tc := range map[string]struct {
		offer    time.Duration
		recorded fsm.Guard
		want     time.Duration
	}{
		"offered and not recorded yet":                {long, fsm.Guard{}, long},
		"offer is longer":                             {long, on("b", short), short},
		"offer is shorter":                            {short, on("b", long), short},
		"withdrawn, still recorded":                   {0, on("b", long), long},
		"withdrawn":                                   {0, fsm.Guard{}, 0},
		"recorded for the previous boot":              {0, on("a", long), 0},
		"recorded for the previous boot, and offered": {short, on("a", long), short},
	} {
		require.Equal(t, tc.want, GuardTTL(tc.offer, tc.recorded, "b"), name)
	}
}
