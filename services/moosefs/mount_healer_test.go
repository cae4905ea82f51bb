package moosefs

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

func TestMountHealer(t *testing.T) {
	// Each letter is one check of a silent mount: hung, unmounted, no master, busy, connected; or it is alive, or has a new PID.
	for checks, want := range map[string]struct{ reported, killed bool }{
		"ahhhhh":      {true, true},
		"auuuuu":      {true, true},
		"ahhhh":       {true, false},
		"ammmmmmmmmm": {false, false},
		"abbbbbbbbbb": {true, false},
		"acccccccccc": {true, false},
		"ahhhhmhhh":   {false, false},
		"ahhhhbhhhh":  {true, false},
		"ahhhhahhh":   {false, false},
		"ahhhhphhh":   {false, false},
	} {
		var (
			check    rune
			now      time.Time
			killed   bool
			statuses map[string]resources.MountStatusSpec
		)

		healer := &MountHealer{
			Connected: func(context.Context) (map[string]uint32, error) {
				switch check {
				case 'm':
					return nil, context.DeadlineExceeded
				case 'c', 'u':
					return map[string]uint32{"/m": 1}, nil
				default:
					return map[string]uint32{"/other": 2}, nil
				}
			},
			Kill: func(context.Context, string, syscall.Signal) error {
				killed = true

				return nil
			},
			Busy: func(int) bool { return check == 'b' }, Events: &recordedEvents{}, Now: func() time.Time { return now },
		}
		container := resources.ContainerStatusSpec{Running: true, PID: 7}

		for _, check = range checks {
			if check == 'p' {
				container.PID++
			}

			// Neither a long time between checks nor frequent probes count.
			now = now.Add(time.Hour)

			for range 10 {
				statuses = map[string]resources.MountStatusSpec{"m": {Path: "/m", Mounted: check != 'u', Alive: check == 'a'}}
				healer.heal(t.Context(), map[string]mount{"m": {container: container}}, statuses)
			}
		}

		require.Equal(t, want.killed, killed, checks)
		require.Equal(t, want.reported, statuses["m"].Hung, checks)
	}
}
