package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWatchdogDisarmIsIdempotent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "watchdog")
	device, err := os.Create(path)
	require.NoError(t, err)

	w := &Watchdog{device: device}
	require.NoError(t, w.Feed())
	require.NoError(t, w.Disarm())
	require.NoError(t, w.Disarm(), "a second Disarm must succeed")
	require.Error(t, w.Feed())

	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "\x00V", string(content))
}

func TestCheckTimeout(t *testing.T) {
	refused := errors.New("not supported")

	for name, tc := range map[string]struct {
		actual         int
		setErr, getErr error
		want           string
	}{
		"as requested": {actual: 15},
		"shorter":      {actual: 10},
		"longer":       {actual: 16, want: "set watchdog timeout to 15 s: the device uses 16 s"},
		"not set":      {actual: 60, setErr: refused, want: "set watchdog timeout to 15 s: it remains 60 s: not supported"},
		"unreadable":   {getErr: refused, want: "set watchdog timeout to 15 s: cannot read it back: not supported"},
	} {
		t.Run(name, func(t *testing.T) {
			err := checkTimeout(15, tc.actual, tc.setErr, tc.getErr)
			if tc.want == "" {
				require.NoError(t, err)

				return
			}

			require.ErrorContains(t, err, tc.want)
		})
	}
}

// A watchdog that might be running must be fed immediately.
func TestWatchdogIdleRequiresInactiveState(t *testing.T) {
	state := filepath.Join(t.TempDir(), "state")
	require.False(t, WatchdogIdle(state))

	require.NoError(t, os.WriteFile(state, []byte("active\n"), 0o600))
	require.False(t, WatchdogIdle(state))

	require.NoError(t, os.WriteFile(state, []byte("inactive\n"), 0o600))
	require.True(t, WatchdogIdle(state))
}
