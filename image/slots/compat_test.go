package slots

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

func TestReleasedSlotStateParses(t *testing.T) {
	for dir, want := range map[string]State{"committed": {Slot: "a"}, "trial": {Slot: "b", Try: "a"}} {
		compat.Equal(t, dir+"/"+StateFile, want.Bytes())
		require.Equal(t, want, ParseState(compat.Read(t, dir+"/"+StateFile)))
	}
}

func TestReleasedBootEntryParses(t *testing.T) {
	const want = "ro antler.board=pi5 antler.k3s=v1 antler.trialtime=5m"

	compat.Equal(t, EntryFile, Entry(want))

	got, err := ParseEntry(compat.Read(t, EntryFile))
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.True(t, HasK3s(got))

	// The boot loader adds these three arguments.
	require.Equal(t, BootInfo{Slot: "b", Loader: true, Trial: true, Board: "pi5", TrialTime: 5 * time.Minute},
		ParseBootInfo(got+" antler.slot=b antler.loader antler.trial"))
}
