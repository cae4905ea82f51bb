package fsm_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"antler/services/authority/fsm"
)

// step is a command and its result.
type step struct {
	command fsm.Command
	before  fsm.State
	after   fsm.State
	err     error
}

// TestRandomHistories applies random commands, most of them nearly valid, and checks the invariants of each transition
// and of the whole history.
func TestRandomHistories(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var history []step

		state := fsm.State{}

		for range rapid.IntRange(1, 60).Draw(t, "length") {
			c := drawCommand(t, state)
			next, err := state.Apply(c)
			s := step{command: c, before: state, after: next, err: err}
			history = append(history, s)

			checkStep(t, s)

			state = next
		}

		checkOutdated(t, history)
		checkNoWriteIsLost(t, history)
	})
}

// checkStep checks one transition.
func checkStep(t *rapid.T, s step) {
	if s.err != nil {
		var rejection *fsm.Rejection

		require.ErrorAs(t, s.err, &rejection)
		require.NotEmpty(t, rejection.Code)
		require.Equal(t, s.before, s.after, "a rejected command changed the state")

		return
	}

	restored := s.command.Kind == fsm.KindRestore
	byOperator := s.command.Kind == fsm.KindForceGrant || restored

	switch s.command.Kind {
	case fsm.KindGrant, fsm.KindForceGrant, fsm.KindRestore:
		require.Equal(t, s.before.Epoch+1, s.after.Epoch)
		require.True(t, byOperator || s.before.IsUpToDate(s.after.Holder), "granted to a replica that is not up to date")
	default:
		require.Equal(t, s.before.Epoch, s.after.Epoch, "%s changed the epoch", s.command.Kind)
		require.True(t, s.after.Holder == s.before.Holder || s.after.Holder == "", "%s changed the holder", s.command.Kind)
	}

	if s.command.Kind != fsm.KindAcceptVersion && !restored {
		require.GreaterOrEqual(t, s.after.MetaVersion, s.before.MetaVersion)
		require.True(t, s.before.MetadataID == 0 || s.after.MetadataID == s.before.MetadataID)
	}

	require.True(t, restored || s.before.Phase != fsm.PhaseFormed || s.after.Phase == fsm.PhaseFormed, "formed twice")
	require.True(t, s.before.ConsentID == "" || s.after.ConsentID == s.before.ConsentID, "second consent")
	require.True(t, s.after.LastHolder == "" || s.after.IsUpToDate(s.after.LastHolder), "the holder itself was outdated")
	require.True(t, s.after.Profile == s.before.Profile || s.after.ProfileChange != "" || s.before.Phase == fsm.PhaseNone, "changed the profile in one step")
	require.True(t, slices.IsSorted(s.after.UpToDate))
	require.Subset(t, s.after.Replicas, s.after.UpToDate)
	for n, g := range s.after.Guards {
		before := s.before.Guards[n]
		require.True(t, !g.Dead || before.Dead || s.command.Kind == fsm.KindDead && before == fsm.Guard{Boot: s.command.Boot, TTLMS: s.command.TTLMS},
			"declared dead without a Dead command, or by one for another boot")
	}

	require.True(t, s.after.Discard == "" || s.after.Discard != s.after.LastHolder && !s.after.IsUpToDate(s.after.Discard), "discarded the holder or an up-to-date replica")
	require.True(t, s.after.Discard == "" || s.after.Discard == s.before.Discard || s.command.Kind == fsm.KindDiscard, "discarded without a Discard command")
}

// checkOutdated checks that between Outdate(peer, seq) and MarkUpToDate(peer, later seq), only the operator can grant
// to peer.
func checkOutdated(t *rapid.T, history []step) {
	outdated := map[string]uint64{}

	for _, s := range history {
		if s.err != nil {
			continue
		}

		switch c := s.command; c.Kind {
		case fsm.KindOutdate:
			outdated[c.Peer] = c.Seq
		case fsm.KindMoveReplica:
			// The replica may be moved back within the epoch.
			outdated[c.Peer] = s.before.Observed[c.Peer]
			outdated[c.Node] = s.before.Observed[c.Node]
		case fsm.KindMarkUpToDate:
			require.Greater(t, c.Seq, outdated[c.Peer])
			delete(outdated, c.Peer)
		case fsm.KindHold, fsm.KindRelease:
			require.GreaterOrEqual(t, c.Seq, s.before.HoldSeq)
		case fsm.KindForceGrant, fsm.KindRestore:
			delete(outdated, c.Node)
			resetSequences(outdated)
		case fsm.KindGrant:
			require.NotContains(t, outdated, c.Node)
			resetSequences(outdated)
		}
	}
}

// resetSequences resets the sequence numbers, which restart in each epoch. The replicas stay outdated.
func resetSequences(outdated map[string]uint64) {
	for n := range outdated {
		outdated[n] = 0
	}
}

// checkNoWriteIsLost models the purpose of the state machine. The holder writes between any two commands. A write
// reaches the replicas in UpToDate, and a replica that is marked up to date receives all writes. No grant may lose a
// write.
func checkNoWriteIsLost(t *rapid.T, history []step) {
	written, has := 0, map[string]int{}

	for _, s := range history {
		if s.err == nil {
			switch c := s.command; c.Kind {
			case fsm.KindMarkUpToDate:
				has[c.Peer] = written
			case fsm.KindForceGrant, fsm.KindRestore:
				written = has[c.Node] // discarded by the operator
			case fsm.KindGrant:
				require.Equal(t, written, has[c.Node], "epoch %d was granted to a replica without all writes", c.Epoch)
			}
		}

		if s.after.Holder != "" {
			written++

			for _, n := range s.after.UpToDate {
				has[n] = written
			}
		}
	}
}

func drawCommand(t *rapid.T, s fsm.State) fsm.Command {
	node := rapid.SampledFrom([]string{"n1", "n2", "n3", s.Holder, s.Holder, ""})
	near := func(around uint64) uint64 {
		return around + rapid.SampledFrom([]uint64{0, 0, 0, 0, 1, 1, 2, ^uint64(0)}).Draw(t, "offset")
	}

	c := fsm.Command{
		Version:     fsm.CommandVersion,
		Kind:        drawKind(t),
		Epoch:       near(s.Epoch),
		Node:        node.Draw(t, "node"),
		Peer:        node.Draw(t, "peer"),
		ConsentID:   rapid.SampledFrom([]string{"", "c1", "c2"}).Draw(t, "consent"),
		Replicas:    rapid.SampledFrom([][]string{{"n1", "n2"}, {"n2", "n1"}, {"n1"}, {"n1", "n1"}, {""}, nil}).Draw(t, "replicas"),
		Failed:      rapid.Bool().Draw(t, "failed"),
		HoldMS:      rapid.Int64Range(-1, 40_000).Draw(t, "hold"),
		Boot:        rapid.SampledFrom([]string{"", "b1", "b1", "b2"}).Draw(t, "boot"),
		TTLMS:       rapid.SampledFrom([]int64{-1, 0, 40_000, 40_000, 60_000}).Draw(t, "ttl"),
		MetaVersion: near(s.MetaVersion),
		MetadataID:  rapid.SampledFrom([]uint64{7, 7, 7, 8}).Draw(t, "id"),
		Who:         rapid.SampledFrom([]string{"", "ann", "ann"}).Draw(t, "who"),
		Why:         "test",
		Profile:     rapid.SampledFrom([]string{"", "fast", "slow"}).Draw(t, "profile"),
		Change:      rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "change"),
	}
	c.Seq = near(s.Observed[c.Peer])

	if c.Kind == fsm.KindHold || c.Kind == fsm.KindRelease {
		c.Seq = near(s.HoldSeq)
	}

	return c
}

func drawKind(t *rapid.T) fsm.Kind {
	return rapid.SampledFrom([]fsm.Kind{
		fsm.KindConsent, fsm.KindFormatted, fsm.KindGrant, fsm.KindGrant, fsm.KindRelease,
		fsm.KindHold, fsm.KindOutdate, fsm.KindOutdate, fsm.KindMarkUpToDate,
		fsm.KindMarkUpToDate, fsm.KindSetTarget, fsm.KindClearTarget, fsm.KindRecordVersion,
		fsm.KindAcceptVersion, fsm.KindForceGrant, fsm.KindRestore, fsm.KindReplaceStore, fsm.KindDiscard, fsm.KindMoveReplica, fsm.KindGuard, fsm.KindDead,
		fsm.KindSetProfile, fsm.KindSettleProfile, "", "make-coffee",
	}).Draw(t, "kind")
}

// formed returns a state in which n1 holds epoch 1, with replicas on n1 and n2.
func formed(t *testing.T, more ...fsm.Command) fsm.State {
	t.Helper()

	return apply(t, fsm.State{}, append([]fsm.Command{
		{Kind: fsm.KindConsent, ConsentID: "c", ClusterID: "k", Replicas: []string{"n1", "n2"}},
		{Kind: fsm.KindGrant, Epoch: 1, Node: "n1"},
		{Kind: fsm.KindFormatted, Epoch: 1, Node: "n1"},
	}, more...)...)
}

func apply(t *testing.T, s fsm.State, commands ...fsm.Command) fsm.State {
	t.Helper()

	for _, c := range commands {
		var err error

		s, err = s.Apply(c)
		require.NoError(t, err, "%+v", c)
	}

	return s
}

func TestRejections(t *testing.T) {
	outdated := fsm.Command{Kind: fsm.KindOutdate, Epoch: 1, Node: "n1", Peer: "n2", Seq: 5}

	for name, tc := range map[string]struct {
		state   fsm.State
		command fsm.Command
		want    fsm.Code
	}{
		"before consent":           {fsm.State{}, fsm.Command{Kind: fsm.KindGrant, Epoch: 1, Node: "n1"}, fsm.ErrNoConsent},
		"second consent":           {formed(t), fsm.Command{Kind: fsm.KindConsent, ConsentID: "d", Replicas: []string{"n1"}}, fsm.ErrAlreadyConsented},
		"consent without replicas": {fsm.State{}, fsm.Command{Kind: fsm.KindConsent, ConsentID: "c"}, fsm.ErrMalformed},
		"format twice":             {formed(t), fsm.Command{Kind: fsm.KindFormatted, Epoch: 1, Node: "n1"}, fsm.ErrAlreadyFormatted},
		"second grant of an epoch": {formed(t), fsm.Command{Kind: fsm.KindGrant, Epoch: 1, Node: "n2"}, fsm.ErrStaleEpoch},
		"grant skips an epoch":     {formed(t), fsm.Command{Kind: fsm.KindGrant, Epoch: 3, Node: "n2"}, fsm.ErrStaleEpoch},
		"grant to outdated":        {formed(t, outdated), fsm.Command{Kind: fsm.KindGrant, Epoch: 2, Node: "n2"}, fsm.ErrNotUpToDate},
		"delayed mark-up-to-date":  {formed(t, outdated), fsm.Command{Kind: fsm.KindMarkUpToDate, Epoch: 1, Node: "n1", Peer: "n2", Seq: 4}, fsm.ErrStaleObservation},
		"outdate by the peer":      {formed(t), fsm.Command{Kind: fsm.KindOutdate, Epoch: 1, Node: "n2", Peer: "n1", Seq: 1}, fsm.ErrNotHolder},
		"outdate the holder":       {formed(t), fsm.Command{Kind: fsm.KindOutdate, Epoch: 1, Node: "n1", Peer: "n1", Seq: 1}, fsm.ErrHolder},
		"former holder": {
			formed(t, fsm.Command{Kind: fsm.KindGrant, Epoch: 2, Node: "n2"}),
			fsm.Command{Kind: fsm.KindOutdate, Epoch: 1, Node: "n1", Peer: "n2", Seq: 9}, fsm.ErrStaleEpoch,
		},
		"after release": {
			formed(t, fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1"}),
			outdated, fsm.ErrNotHolder,
		},
		"switch to a witness":     {formed(t), fsm.Command{Kind: fsm.KindSetTarget, Epoch: 1, Node: "n3"}, fsm.ErrNotReplica},
		"switch to outdated":      {formed(t, outdated), fsm.Command{Kind: fsm.KindSetTarget, Epoch: 1, Node: "n2"}, fsm.ErrNotUpToDate},
		"switch to holder":        {formed(t), fsm.Command{Kind: fsm.KindSetTarget, Epoch: 1, Node: "n1"}, fsm.ErrHolder},
		"force without an author": {formed(t, outdated), fsm.Command{Kind: fsm.KindForceGrant, Epoch: 2, Node: "n2", Why: "fire"}, fsm.ErrUnsigned},
		"force without a reason":  {formed(t, outdated), fsm.Command{Kind: fsm.KindForceGrant, Epoch: 2, Node: "n2", Who: "ann"}, fsm.ErrUnsigned},
		"force a witness":         {formed(t), fsm.Command{Kind: fsm.KindForceGrant, Epoch: 2, Node: "n3", Who: "ann", Why: "fire"}, fsm.ErrNotReplica},
		"delayed clearing of a hold": {
			formed(t, fsm.Command{Kind: fsm.KindHold, Epoch: 1, Node: "n1", HoldMS: 9, Seq: 2}),
			fsm.Command{Kind: fsm.KindHold, Epoch: 1, Node: "n1", Seq: 1}, fsm.ErrStaleObservation,
		},
		"delayed release": {
			formed(t, fsm.Command{Kind: fsm.KindHold, Epoch: 1, Node: "n1", HoldMS: 9, Seq: 2}),
			fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1", Seq: 1}, fsm.ErrStaleObservation,
		},
		"discard an up-to-date replica": {formed(t), discard("n2", 1), fsm.ErrUpToDate},
		"discard the holder":            {formed(t, outdated), discard("n1", 1), fsm.ErrHolder},
		"discard a witness":             {formed(t, outdated), discard("n3", 1), fsm.ErrNotReplica},
		"discard in a stale epoch":      {formed(t, outdated), discard("n2", 0), fsm.ErrStaleEpoch},
		"discard without a holder": {
			formed(t, outdated, fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1"}), discard("n2", 1), fsm.ErrNotHolder,
		},
		"discard without an author": {
			formed(t, outdated), fsm.Command{Kind: fsm.KindDiscard, Epoch: 1, Node: "n2", Why: "fire"}, fsm.ErrUnsigned,
		},
		"move the holder":         {formed(t), move("n1", "n3", 1), fsm.ErrHolder},
		"move from a non-replica": {formed(t), move("n3", "n4", 1), fsm.ErrNotReplica},
		"move to a replica":       {formed(t), move("n2", "n1", 1), fsm.ErrReplica},
		"move in a stale epoch":   {formed(t), move("n2", "n3", 0), fsm.ErrStaleEpoch},
		"move before formatting":  {apply(t, fsm.State{}, fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"n1", "n2"}}, fsm.Command{Kind: fsm.KindGrant, Epoch: 1, Node: "n1"}), move("n2", "n3", 1), fsm.ErrNotHolder},
		"move without a holder": {
			formed(t, fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "n1"}), move("n2", "n3", 1), fsm.ErrNotHolder,
		},
		"move without an author": {
			formed(t), fsm.Command{Kind: fsm.KindMoveReplica, Epoch: 1, Peer: "n2", Node: "n3", ConsentID: "d", Why: "fire"}, fsm.ErrUnsigned,
		},
		"grant to the source of a move":      {formed(t, move("n2", "n3", 1)), fsm.Command{Kind: fsm.KindGrant, Epoch: 2, Node: "n2"}, fsm.ErrNotUpToDate},
		"grant to the destination of a move": {formed(t, move("n2", "n3", 1)), fsm.Command{Kind: fsm.KindGrant, Epoch: 2, Node: "n3"}, fsm.ErrNotUpToDate},
		"hold for an hour":                   {formed(t), fsm.Command{Kind: fsm.KindHold, Epoch: 1, Node: "n1", HoldMS: 3_600_000}, fsm.ErrHoldTooLong},
		"unknown kind":                       {formed(t), fsm.Command{Kind: "make-coffee"}, fsm.ErrUnknownCommand},
		"version goes backward": {
			formed(t, fsm.Command{Kind: fsm.KindRecordVersion, Epoch: 1, Node: "n1", MetaVersion: 9, MetadataID: 7}),
			fsm.Command{Kind: fsm.KindRecordVersion, Epoch: 1, Node: "n1", MetaVersion: 8, MetadataID: 7}, fsm.ErrOldVersion,
		},
		"foreign metadata": {
			formed(t, fsm.Command{Kind: fsm.KindRecordVersion, Epoch: 1, Node: "n1", MetaVersion: 9, MetadataID: 7}),
			fsm.Command{Kind: fsm.KindRecordVersion, Epoch: 1, Node: "n1", MetaVersion: 10, MetadataID: 8}, fsm.ErrForeignMetadata,
		},
	} {
		t.Run(name, func(t *testing.T) {
			after, err := tc.state.Apply(tc.command)
			require.ErrorIs(t, err, tc.want)
			require.Equal(t, tc.state, after)
		})
	}
}

func discard(node string, epoch uint64) fsm.Command {
	return fsm.Command{Kind: fsm.KindDiscard, Epoch: epoch, Node: node, Who: "ann", Why: "n1 burnt"}
}

func move(from, to string, epoch uint64) fsm.Command {
	return fsm.Command{Kind: fsm.KindMoveReplica, Epoch: epoch, Peer: from, Node: to, ConsentID: "for " + to, Who: "ann", Why: "retire n2"}
}

func TestMoveReplicaInvalidatesOldConsent(t *testing.T) {
	moved := formed(t, move("n2", "n3", 1))
	require.Equal(t, []string{"n1", "n3"}, moved.Replicas)
	require.Equal(t, []string{"n1"}, moved.UpToDate)
	require.Equal(t, "c", moved.ConsentFor("n1"))
	require.Equal(t, "for n3", moved.ConsentFor("n3"))
	require.Empty(t, moved.ConsentFor("n2"), "its disk must not be attached again")

	back := apply(t, moved, fsm.Command{Kind: fsm.KindMarkUpToDate, Epoch: 1, Node: "n1", Peer: "n3", Seq: 1}, move("n3", "n2", 1))
	require.Equal(t, "for n2", back.ConsentFor("n2"), "the replica created under the first consent is invalid")
	require.Empty(t, back.ConsentFor("n3"))
}

func TestDiscardEndsWithEpoch(t *testing.T) {
	forced := formed(t,
		fsm.Command{Kind: fsm.KindOutdate, Epoch: 1, Node: "n1", Peer: "n2", Seq: 1},
		fsm.Command{Kind: fsm.KindForceGrant, Epoch: 2, Node: "n2", Who: "ann", Why: "n1 burnt"},
		discard("n1", 2))
	require.Equal(t, "n1", forced.Discard)
	require.Len(t, forced.Audit, 2)

	filled := apply(t, forced, fsm.Command{Kind: fsm.KindMarkUpToDate, Epoch: 2, Node: "n2", Peer: "n1", Seq: 1})
	require.Empty(t, filled.Discard)

	next := apply(t, forced, fsm.Command{Kind: fsm.KindGrant, Epoch: 3, Node: "n2"})
	require.Empty(t, next.Discard)
}

func TestForceGrantOutdatesOtherReplicas(t *testing.T) {
	s := formed(t,
		fsm.Command{Kind: fsm.KindOutdate, Epoch: 1, Node: "n1", Peer: "n2", Seq: 1},
		fsm.Command{Kind: fsm.KindForceGrant, Epoch: 2, Node: "n2", Who: "ann", Why: "n1 burnt"})

	require.Equal(t, []string{"n2"}, s.UpToDate)
	require.Equal(t, "n2", s.Holder)
	require.Equal(t, []fsm.Audit{{Kind: fsm.KindForceGrant, Node: "n2", Epoch: 2, Who: "ann", Why: "n1 burnt"}}, s.Audit)
}

func TestRestoreReturnsToForming(t *testing.T) {
	before := formed(t, fsm.Command{Kind: fsm.KindRecordVersion, Epoch: 1, Node: "n1", MetaVersion: 90, MetadataID: 7})
	restore := fsm.Command{Kind: fsm.KindRestore, Epoch: 2, Node: "n2", MetaVersion: 80, MetadataID: 7, Who: "ann", Why: "both disks died"}

	s := apply(t, before, restore)
	require.False(t, s.Formatted())
	require.Equal(t, "n2", s.Holder)
	require.Equal(t, []string{"n2"}, s.UpToDate)
	require.EqualValues(t, 80, s.MetaVersion)

	s = apply(t, s, fsm.Command{Kind: fsm.KindFormatted, Epoch: 2, Node: "n2"})
	require.True(t, s.Formatted())

	for _, change := range []func(*fsm.Command){
		func(c *fsm.Command) { c.Who = "" },
		func(c *fsm.Command) { c.MetaVersion = 0 },
		func(c *fsm.Command) { c.MetadataID = 0 },
		func(c *fsm.Command) { c.Epoch = 1 },
		func(c *fsm.Command) { c.Node = "n3" },
	} {
		wrong := restore
		change(&wrong)

		after, err := before.Apply(wrong)
		require.Error(t, err)
		require.Equal(t, before, after)
	}
}

func TestFailureStreakResetsWhenServing(t *testing.T) {
	fail := func(epoch uint64) []fsm.Command {
		return []fsm.Command{
			{Kind: fsm.KindRelease, Epoch: epoch, Node: "n1", Failed: true, Reason: "fsck"},
			{Kind: fsm.KindGrant, Epoch: epoch + 1, Node: "n1"},
		}
	}

	s := formed(t, append(fail(1), fail(2)...)...)
	require.Equal(t, 2, s.GiveUps["n1"].Streak)

	s = apply(t, s, fsm.Command{Kind: fsm.KindRecordVersion, Epoch: 3, Node: "n1", MetaVersion: 1, MetadataID: 1})
	require.Zero(t, s.GiveUps["n1"].Streak)
}

func TestSnapshotRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := fsm.State{}

		for range rapid.IntRange(0, 30).Draw(t, "length") {
			s, _ = s.Apply(drawCommand(t, s))
		}

		raw, err := fsm.EncodeState(s, 7)
		require.NoError(t, err)

		back, index, err := fsm.DecodeState(raw)
		require.NoError(t, err)
		require.EqualValues(t, 7, index)

		again, err := fsm.EncodeState(back, index)
		require.NoError(t, err)
		require.Equal(t, string(raw), string(again))
	})
}

func TestDecodeRejectsUnknownVersion(t *testing.T) {
	_, err := fsm.DecodeCommand(withChecksum(`{"v":2,"kind":"grant","epoch":1,"node":"n1"}`))
	require.ErrorIs(t, err, fsm.ErrUnknownCommand)
}

func TestDecodeDetectsCorruption(t *testing.T) {
	raw, err := fsm.Command{Kind: fsm.KindGrant, Epoch: 1, Node: "n1"}.Encode()
	require.NoError(t, err)

	_, err = fsm.DecodeCommand(raw)
	require.NoError(t, err)

	for i := range raw {
		changed := slices.Clone(raw)
		changed[i] ^= 1
		_, err = fsm.DecodeCommand(changed)
		require.ErrorIs(t, err, fsm.ErrMalformed, "byte %d", i)
	}
}

// withChecksum prefixes a command with its log checksum.
func withChecksum(text string) []byte {
	return fmt.Appendf(nil, "%08x %s", crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)), text)
}

// FuzzDecodeAndApply checks that no input makes a voter panic, in any state.
func FuzzDecodeAndApply(f *testing.F) {
	f.Add(`{"v":1,"kind":"grant","epoch":2,"node":"n2"}`, []byte(`{"v":1,"state":{"phase":"formed","epoch":1}}`))
	f.Add(`{"v":1,"kind":"outdate","epoch":1,"node":"n1","peer":"n2","seq":1}`, []byte(`{"v":1,"state":{"phase":"formed","epoch":1,"holder":"n1","replicas":["n1","n2"]}}`))
	f.Add("\x00\xff", []byte("null"))
	f.Add(`{"v":1,"kind":"consent","replicas":[""]}`, []byte(`{"v":1}`))

	f.Fuzz(func(t *testing.T, command string, rawState []byte) {
		state, _, err := fsm.DecodeState(rawState)
		if err != nil {
			state = fsm.State{}
		}

		c, err := fsm.DecodeCommand(withChecksum(command))
		if err == nil {
			_, err = state.Apply(c)
		}

		if rejection := (*fsm.Rejection)(nil); err != nil && !errors.As(err, &rejection) {
			t.Fatalf("not a rejection: %v", err)
		}
	})
}
