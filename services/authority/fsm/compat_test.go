package fsm

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

// releasedCommands are the commands of the released log, in order. They cover every kind and every field.
func releasedCommands() []Command {
	const at = 1772366400

	return []Command{
		{Kind: KindConsent, ConsentID: "consent-1", ClusterID: "cluster-1", Replicas: []string{"n1", "n2"}},
		{Kind: KindGrant, Epoch: 1, Term: 2, Node: "n1"},
		{Kind: KindFormatted, Epoch: 1, Node: "n1", Run: at},
		{Kind: KindRecordVersion, Epoch: 1, Node: "n1", MetaVersion: 100, MetadataID: 0xfedcba9876543210},
		{Kind: KindSetTarget, Epoch: 1, Node: "n2"},
		{Kind: KindClearTarget, Epoch: 1},
		{Kind: KindRelease, Epoch: 1, Node: "n1", Failed: true, Reason: "disk failed"},
		{Kind: KindForceGrant, Epoch: 2, Term: 2, Node: "n2", Who: "admin", Why: "n1 is lost", At: at + 1},
		{Kind: KindAcceptVersion, Epoch: 2, MetaVersion: 90, MetadataID: 0xfedcba9876543210, Who: "admin", Why: "older", At: at + 2},
		{Kind: KindRestore, Epoch: 3, Term: 2, Node: "n2", MetaVersion: 80, MetadataID: 0xfedcba9876543210, Who: "admin", Why: "backup", At: at + 3},
		{Kind: KindFormatted, Epoch: 3, Node: "n2"},
		{Kind: KindReplaceStore, Epoch: 3, Node: "n1", Who: "admin", Why: "new card", At: at + 4},
		{Kind: KindMoveReplica, Epoch: 3, Node: "n3", Peer: "n1", ConsentID: "consent-2", Who: "admin", Why: "move", At: at + 5},
		{Kind: KindGuard, Node: "n1", Boot: "boot-1", TTLMS: 40000},
		{Kind: KindDead, Node: "n1", Boot: "boot-1", TTLMS: 40000},
		{Kind: KindHold, Epoch: 3, Node: "n2", Seq: 1, HoldMS: 20000},
		{Kind: KindOutdate, Epoch: 3, Node: "n2", Peer: "n3", Seq: 2},
		{Kind: KindDiscard, Epoch: 3, Node: "n3", Who: "admin", Why: "split brain", At: at + 6},
		// The released snapshot was taken here.
		{Kind: KindMarkUpToDate, Epoch: 3, Node: "n2", Peer: "n3", Seq: 3},
		{Kind: KindSetTarget, Epoch: 3, Node: "n3"},
	}
}

func TestReleasedCommandsKeepEncoding(t *testing.T) {
	var log []byte

	for _, command := range releasedCommands() {
		encoded, err := command.Encode()
		require.NoError(t, err)

		log = append(append(log, encoded...), '\n')
	}

	compat.Equal(t, "commands.txt", log)

	for i, line := range compat.List(t, "commands.txt") {
		want := releasedCommands()[i]
		want.Version = 1

		got, err := DecodeCommand([]byte(line))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestReleasedStateDecodes(t *testing.T) {
	const at = 1772366400

	want := State{
		Phase: PhaseFormed, ConsentID: "consent-1", ClusterID: "cluster-1",
		Replicas: []string{"n2", "n3"}, Consents: map[string]string{"n3": "consent-2"}, Moves: 1,
		Epoch: 3, Holder: "n2", LastHolder: "n2", Target: "n3", HoldMS: 20000, HoldSeq: 1,
		UpToDate: []string{"n2", "n3"}, Observed: map[string]uint64{"n3": 3},
		MetaVersion: 80, MetadataID: 0xfedcba9876543210,
		GiveUps: map[string]GiveUp{"n1": {Epoch: 1, Failed: true, Reason: "disk failed", Streak: 1}},
		Guards:  map[string]Guard{"n1": {Boot: "boot-1", TTLMS: 40000, Dead: true}},
		Audit: []Audit{
			{Kind: KindForceGrant, Node: "n2", Epoch: 2, Who: "admin", Why: "n1 is lost", At: at + 1},
			{Kind: KindAcceptVersion, Epoch: 2, Who: "admin", Why: "older", At: at + 2},
			{Kind: KindRestore, Node: "n2", Epoch: 3, Who: "admin", Why: "backup", At: at + 3},
			{Kind: KindReplaceStore, Node: "n1", Epoch: 3, Who: "admin", Why: "new card", At: at + 4},
			{Kind: KindMoveReplica, Node: "n3", Epoch: 3, Who: "admin", Why: "move", At: at + 5},
			{Kind: KindDiscard, Node: "n3", Epoch: 3, Who: "admin", Why: "split brain", At: at + 6},
		},
	}

	got, index, err := DecodeState(compat.Read(t, "state.json"))
	require.NoError(t, err)
	require.Equal(t, want, got)

	encoded, err := EncodeState(want, index)
	require.NoError(t, err)
	compat.Equal(t, "state.json", encoded)

	// The state before the last two commands has the one field that the final state lacks.
	got, index, err = DecodeState(compat.Read(t, "state-discard.json"))
	require.NoError(t, err)

	want.Discard, want.Target, want.UpToDate, want.Observed = "n3", "", []string{"n2"}, map[string]uint64{"n3": 2}
	require.Equal(t, want, got)

	encoded, err = EncodeState(want, index)
	require.NoError(t, err)
	compat.Equal(t, "state-discard.json", encoded)
}

// Rejection codes are sent between nodes, and reach API clients as reason codes.
func TestReleasedRejectionCodesExist(t *testing.T) {
	var codes []string

	for _, code := range []Code{
		ErrUnknownCommand, ErrMalformed, ErrNoConsent, ErrAlreadyConsented, ErrAlreadyFormatted, ErrStaleEpoch,
		ErrNotHolder, ErrHolder, ErrNotReplica, ErrReplica, ErrNotUpToDate, ErrUpToDate, ErrStaleObservation,
		ErrOldVersion, ErrForeignMetadata, ErrHoldTooLong, ErrUnsigned, ErrStaleRun, ErrStaleTerm, ErrLeaseRunning,
		ErrDead, ErrCannotReplace, ErrCannotChangeVoters, ErrNoLeader,
	} {
		codes = append(codes, string(code))
	}

	compat.Superset(t, "rejection-codes.txt", codes)
}
