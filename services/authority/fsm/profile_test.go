package fsm

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func profileCommands() []Command {
	return []Command{
		{Kind: KindConsent, ConsentID: "consent-1", Replicas: []string{"n1"}, Profile: "fast"},
		{Kind: KindSetProfile, Profile: "slow", Change: "change-1", Who: "admin", Why: "noisy", At: 1},
		{Kind: KindSettleProfile, Change: "change-1"},
		{Kind: KindSetProfile, Profile: "standard", Change: "change-2", Who: "admin", Why: "quiet", At: 2},
	}
}

// The file has the commands, followed by the snapshot of the state after them.
func TestProfileEncodingIsStable(t *testing.T) {
	var (
		state   State
		encoded []byte
	)

	for _, c := range profileCommands() {
		raw, err := c.Encode()
		require.NoError(t, err)

		encoded = append(append(encoded, raw...), '\n')
		state, err = state.Apply(c)
		require.NoError(t, err)
	}

	snapshot, err := EncodeState(state, 4)
	require.NoError(t, err)

	golden, err := os.ReadFile("testdata/profile-v1.txt")
	require.NoError(t, err)
	require.Equal(t, string(golden), string(encoded)+string(snapshot)+"\n")
}

func TestProfileChangesInTwoSteps(t *testing.T) {
	commands := profileCommands()
	pending := State{Phase: PhaseFormed, Profile: "standard", ProfileChange: "change-2"}

	_, err := pending.Apply(commands[2])
	require.ErrorIs(t, err, ErrStaleObservation, "a delayed command completes no later change")

	retry := commands[3]
	retry.Change = "change-3"
	repeated, err := pending.Apply(retry)
	require.NoError(t, err)
	require.Equal(t, pending, repeated)

	_, err = pending.Apply(Command{Kind: KindSetProfile, Profile: "slow", Change: "change-3"})
	require.ErrorIs(t, err, ErrUnsigned)

	settled, err := pending.Apply(Command{Kind: KindSettleProfile, Change: "change-2"})
	require.NoError(t, err)
	require.Equal(t, State{Phase: PhaseFormed, Profile: "standard"}, settled)
}
