package led_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/platform/appliance/led"
)

// board is a fake /sys/class/leds with one LED.
type board struct {
	t    *testing.T
	root string
	name string
}

func newBoard(t *testing.T, name string) *board {
	t.Helper()

	b := &board{t, t.TempDir(), name}
	require.NoError(t, os.MkdirAll(filepath.Join(b.root, name), 0o755))
	b.put("trigger", "none timer mmc0 [heartbeat] default-on\n")
	b.put("brightness", "0\n")

	return b
}

func (b *board) put(file, text string) {
	b.t.Helper()
	require.NoError(b.t, os.WriteFile(filepath.Join(b.root, b.name, file), []byte(text), 0o644))
}

func (b *board) get(file string) string {
	b.t.Helper()

	text, err := os.ReadFile(filepath.Join(b.root, b.name, file))
	require.NoError(b.t, err)

	return strings.TrimSpace(string(text))
}

// show runs Show for the given number of sleeps. It returns one line per sleep: trigger, brightness and duration.
func (b *board) show(pauses int, conditions ...led.Condition) []string {
	b.t.Helper()

	device, err := led.Find(b.root)
	require.NoError(b.t, err)
	require.NotNil(b.t, device)

	ctx, stop := context.WithCancel(b.t.Context())

	var seen []string

	check := func(context.Context) led.Condition {
		next := conditions[0]
		if len(conditions) > 1 {
			conditions = conditions[1:]
		}

		return next
	}

	require.NoError(b.t, device.Show(ctx, check, func(_ context.Context, d time.Duration) error {
		seen = append(seen, strings.Join([]string{b.get("trigger"), b.get("brightness"), d.String()}, " "))
		if len(seen) == pauses {
			stop()

			return context.Canceled
		}

		return nil
	}))

	return seen
}

func TestRejectedFlashesTwice(t *testing.T) {
	b := newBoard(t, "ACT")
	require.Equal(t, []string{
		"none 1 200ms", "none 0 200ms", "none 1 200ms", "none 0 1.4s", "none 1 200ms",
	}, b.show(5, led.Rejected))
	require.Equal(t, "heartbeat", b.get("trigger"), "the trigger must be restored")
}

func TestUnhealthyBlinksUntilHealthy(t *testing.T) {
	b := newBoard(t, "led0")
	require.Equal(t, []string{
		"none 1 1s", "none 0 1s", "heartbeat 0 5s", "heartbeat 0 5s", "none 1 1s",
	}, b.show(5, led.Unhealthy, led.Healthy, led.Healthy, led.Unhealthy))
}

func TestHealthyKeepsTrigger(t *testing.T) {
	b := newBoard(t, "ACT")
	before := b.get("trigger")
	b.show(3, led.Healthy)
	require.Equal(t, before, b.get("trigger"))
}

func TestFindWithoutActivityLED(t *testing.T) {
	for _, root := range []string{t.TempDir(), filepath.Join(t.TempDir(), "gone"), newBoard(t, "input3::capslock").root} {
		device, err := led.Find(root)
		require.NoError(t, err)
		require.Nil(t, device)
	}
}

func TestShowReturnsWriteError(t *testing.T) {
	b := newBoard(t, "ACT")
	device, err := led.Find(b.root)
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(filepath.Join(b.root, "ACT")))

	err = device.Show(t.Context(), func(context.Context) led.Condition { return led.Rejected }, func(context.Context, time.Duration) error { return nil })
	require.ErrorContains(t, err, "set LED")
}
