package upgrade

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/layout"
	"antler/image/slots"
)

func TestUpgradeSchedulesTrialOnlyIfRestartIsSafe(t *testing.T) {
	device, old, next := newFakeDevice(t), newRelease(t, 'o', 20), newRelease(t, 'n', 30)
	device.install(t, layout.SlotA, old)

	dir := t.TempDir()
	host := Upgrader{Device: device, Paths: Paths{Cmdline: filepath.Join(dir, "cmdline"), Record: filepath.Join(dir, "record")}}
	require.NoError(t, os.WriteFile(host.Paths.Cmdline, []byte("antler.slot=a antler.loader"), 0o600))

	errNeeded := errors.New("n2 is unreachable")
	releases := map[string]release{"next": next}

	for _, needed := range []error{errNeeded, nil} {
		want := slots.State{Slot: layout.SlotA}
		if needed == nil {
			want.Try = layout.SlotB
		}

		_, err := host.Upgrade(context.Background(), next.image(), next.data(), noProgress, func(context.Context) error {
			require.Equal(t, "next", device.installed(layout.SlotB, releases), "the check must run after the slot is written")
			require.Equal(t, slots.State{Slot: layout.SlotA}, device.state(t))

			return needed
		})
		require.ErrorIs(t, err, needed)
		require.Equal(t, want, device.state(t))

		record, err := ReadRecord(host.Paths.Record)
		require.NoError(t, err)
		require.Equal(t, needed == nil, record != nil)
	}
}
