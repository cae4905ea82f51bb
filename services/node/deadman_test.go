package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDeadman(t *testing.T) {
	type observation struct {
		at      time.Duration
		until   time.Duration // lease expiry
		serving bool
		reset   bool
		recheck time.Duration
	}

	for name, history := range map[string][]observation{
		"valid lease is rechecked at expiry": {
			{at: 0, until: 3 * time.Second, serving: true, recheck: 3 * time.Second},
			{at: 3 * time.Second, until: 5 * time.Second, serving: true, recheck: 2 * time.Second},
		},
		"master stops in time": {
			{at: 0, serving: true, recheck: time.Second},
			{at: 900 * time.Millisecond, serving: true, recheck: 100 * time.Millisecond},
			{at: 950 * time.Millisecond},
			{at: time.Hour},
		},
		"master that does not stop causes a reset": {
			{at: 0, until: 5 * time.Second, serving: true, recheck: 5 * time.Second},
			{at: 5 * time.Second, until: 5 * time.Second, serving: true, recheck: time.Second},
			{at: 6 * time.Second, until: 5 * time.Second, serving: true, reset: true},
		},
		"regained lease restarts the deadline": {
			{at: 0, serving: true, recheck: time.Second},
			{at: 500 * time.Millisecond, until: time.Second, serving: true, recheck: 500 * time.Millisecond},
			{at: 2 * time.Second, until: time.Second, serving: true, recheck: time.Second},
		},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Unix(1000, 0)
			d := deadman{deadline: time.Second}

			for _, o := range history {
				reset, recheck := d.check(start.Add(o.at), start.Add(o.until), o.serving)
				require.Equal(t, o.reset, reset, "reset at %s", o.at)
				require.Equal(t, o.recheck, recheck, "next check at %s", o.at)
			}
		})
	}
}
