package fsm_test

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"antler/services/authority/fsm"
)

// installed returns the state of a raft cluster in which a holds epoch 1, and the empty metadata exists.
func installed(t require.TestingT) fsm.State {
	var s fsm.State

	s = mustApply(t, s, fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"a", "b", "c"}})
	s = mustApply(t, s, fsm.Command{Kind: fsm.KindGrant, Epoch: 1, Node: "a"})
	s = mustChange(t, s, fsm.Change{Op: fsm.OpInstallBegin, Epoch: 1, Run: 1}, fsm.Change{Op: fsm.OpInstallEnd, Epoch: 1, Run: 1, Seq: 1, Version: 1})

	return mustApply(t, s, fsm.Command{Kind: fsm.KindFormatted, Epoch: 1, Node: "a"})
}

func mustApply(t require.TestingT, s fsm.State, c fsm.Command) fsm.State {
	s, err := s.Apply(c)
	require.NoError(t, err)

	return s
}

func mustChange(t require.TestingT, s fsm.State, changes ...fsm.Change) fsm.State {
	for _, c := range changes {
		var err error

		s, _, err = s.ApplyChange(c)
		require.NoError(t, err)
	}

	return s
}

// master models an mfsmaster and its antlerd. It has at most one unanswered request.
type master struct {
	epoch, run, seq uint64
	// memory has its changes. The first acknowledged of them are visible to clients.
	memory       []string
	acknowledged int
	request      *fsm.Change
	dead         bool
}

// world is a Raft log, the masters that have ever started, and a network that loses, repeats and reorders.
type world struct {
	state fsm.State
	// changelog has the accepted lines, and epochs the epoch in which each was accepted.
	changelog []string
	epochs    []uint64
	masters   []*master
	sent      []fsm.Change
}

func (w *world) send(m *master, c fsm.Change) {
	c.Epoch, c.Run, c.Seq = m.epoch, m.run, m.seq
	m.request, m.seq, w.sent = &c, m.seq+1, append(w.sent, c)
}

// start starts a master from any prefix of the changelog, in any epoch so far: its node may be stale in both.
func (w *world) start(t *rapid.T) {
	behind := rapid.SampledFrom([]int{0, 0, 0, 1, 2}).Draw(t, "changes behind")
	m := &master{
		epoch:  max(1, w.state.Epoch-rapid.SampledFrom([]uint64{0, 0, 0, 1}).Draw(t, "epochs behind")),
		run:    uint64(len(w.masters)) + 2,
		memory: slices.Clone(w.changelog[:max(0, len(w.changelog)-behind)]),
	}

	w.masters = append(w.masters, m)
	w.send(m, fsm.Change{Op: fsm.OpOpen, Version: uint64(len(m.memory)) + 1})
}

// write lets any master that is not waiting make changes. Nothing tells a stale master to stop.
func (w *world) write(t *rapid.T) {
	idle := slices.DeleteFunc(slices.Clone(w.masters), func(m *master) bool { return m.dead || m.request != nil })
	if len(idle) == 0 {
		return
	}

	m := rapid.SampledFrom(idle).Draw(t, "writer")
	c := fsm.Change{Op: fsm.OpAppend, Version: uint64(len(m.memory)) + 1}

	for range rapid.IntRange(0, 3).Draw(t, "lines") {
		line := fmt.Sprintf("%d: by run %d\n", len(m.memory)+1, m.run)
		m.memory, c.Data = append(m.memory, line), append(c.Data, line...)
	}

	w.send(m, c)
}

// deliver puts any request that was ever sent into the log. Its reply may be lost.
func (w *world) deliver(t *rapid.T) {
	if len(w.sent) == 0 {
		return
	}

	// Most deliveries are recent.
	sent := w.sent[len(w.sent)-1-rapid.IntRange(0, len(w.sent)-1).Draw(t, "age")]

	c, err := fsm.DecodeChange(sent.Encode())
	require.NoError(t, err)

	next, applied, err := w.state.ApplyChange(c)
	if err != nil || !applied {
		require.Equal(t, w.state, next)
	}

	if w.state = next; applied {
		for line := range strings.Lines(string(c.Data)) {
			w.changelog, w.epochs = append(w.changelog, line), append(w.epochs, c.Epoch)
			require.Equal(t, w.state.Epoch, c.Epoch, "a change of an earlier epoch was accepted")
		}
	}

	m := w.masters[c.Run-2]
	if m.dead || m.request == nil || m.request.Seq != c.Seq || rapid.IntRange(0, 3).Draw(t, "reply") == 3 {
		return
	}

	if m.request, m.dead = nil, err != nil; err == nil {
		m.acknowledged = len(m.memory)
		require.Equal(t, strings.Join(w.changelog, ""), strings.Join(m.memory, ""), "the master serves other metadata than the log has")
	}
}

func (w *world) grant(t *rapid.T) {
	node := rapid.SampledFrom(w.state.Replicas).Draw(t, "holder")
	w.state = mustApply(t, w.state, fsm.Command{Kind: fsm.KindGrant, Epoch: w.state.Epoch + 1, Node: node})
}

// crash kills a master, or restarts the state machine from a snapshot.
func (w *world) crash(t *rapid.T) {
	if len(w.masters) > 0 && rapid.Bool().Draw(t, "master") {
		rapid.SampledFrom(w.masters).Draw(t, "victim").dead = true

		return
	}

	raw, err := fsm.EncodeState(w.state, 1)
	require.NoError(t, err)

	w.state, _, err = fsm.DecodeState(raw)
	require.NoError(t, err)
}

func (w *world) check(t *rapid.T) {
	require.EqualValues(t, len(w.changelog)+1, w.state.Log.Next)
	require.True(t, slices.IsSorted(w.epochs))

	for i, line := range w.changelog {
		require.True(t, strings.HasPrefix(line, fmt.Sprint(i+1, ": ")), "line %d is %q", i+1, line)
	}

	for _, m := range w.masters {
		require.LessOrEqual(t, m.acknowledged, len(w.changelog), "run %d has acknowledged changes that are lost", m.run)
		require.True(t, slices.Equal(m.memory[:m.acknowledged], w.changelog[:m.acknowledged]), "run %d has acknowledged another history", m.run)
	}
}

// Reproduce a failure with the -rapid.seed that it prints.
func TestNoAcknowledgedChangeIsLost(t *testing.T) {
	accepted := 0

	rapid.Check(t, func(t *rapid.T) {
		w := &world{state: installed(t)}
		steps := []func(*rapid.T){w.deliver, w.write, w.deliver, w.write, w.deliver, w.start, w.deliver, w.crash, w.grant}

		for range 200 {
			rapid.SampledFrom(steps).Draw(t, "step")(t)
			w.check(t)
		}

		accepted += len(w.changelog)
	})

	require.Positive(t, accepted, "the model never commits")
}

func TestChangeRejections(t *testing.T) {
	open := mustChange(t, installed(t), fsm.Change{Op: fsm.OpOpen, Epoch: 1, Run: 7, Version: 1})
	released := mustApply(t, open, fsm.Command{Kind: fsm.KindRelease, Epoch: 1, Node: "a"})

	for name, tc := range map[string]struct {
		state  fsm.State
		change fsm.Change
		want   fsm.Code
	}{
		"released":          {released, fsm.Change{Op: fsm.OpAppend, Epoch: 1, Run: 7, Seq: 1, Version: 1}, fsm.ErrNotHolder},
		"other epoch":       {open, fsm.Change{Op: fsm.OpAppend, Epoch: 2, Run: 7, Seq: 1, Version: 1}, fsm.ErrStaleEpoch},
		"other run":         {open, fsm.Change{Op: fsm.OpAppend, Epoch: 1, Run: 8, Seq: 1, Version: 1}, fsm.ErrStaleRun},
		"skipped request":   {open, fsm.Change{Op: fsm.OpAppend, Epoch: 1, Run: 7, Seq: 2, Version: 1}, fsm.ErrStaleRun},
		"gap":               {open, fsm.Change{Op: fsm.OpAppend, Epoch: 1, Run: 7, Seq: 1, Version: 2}, fsm.ErrOldVersion},
		"torn line":         {open, fsm.Change{Op: fsm.OpAppend, Epoch: 1, Run: 7, Seq: 1, Version: 1, Data: []byte("1: ")}, fsm.ErrMalformed},
		"install in use":    {open, fsm.Change{Op: fsm.OpInstallBegin, Epoch: 1, Run: 8}, fsm.ErrAlreadyFormatted},
		"install by master": {open, fsm.Change{Op: fsm.OpInstallEnd, Epoch: 1, Run: 7, Seq: 1, Version: 9}, fsm.ErrMalformed},
		"unknown operation": {open, fsm.Change{Op: 99, Epoch: 1, Run: 7, Seq: 1}, fsm.ErrMalformed},
	} {
		_, _, err := tc.state.ApplyChange(tc.change)
		require.ErrorIs(t, err, tc.want, name)
	}
}

func TestRestoreStartsNewLineageOnAllReplicas(t *testing.T) {
	s := mustApply(t, installed(t), fsm.Command{Kind: fsm.KindRestore, Epoch: 2, Node: "b", MetaVersion: 50, MetadataID: 1, Who: "ann", Why: "test"})
	s = mustChange(t, s, fsm.Change{Op: fsm.OpInstallBegin, Epoch: 2, Run: 3}, fsm.Change{Op: fsm.OpInstallEnd, Epoch: 2, Run: 3, Seq: 1, Version: 50})

	require.Equal(t, fsm.Log{Lineage: 2, Next: 50, Run: 3, Seq: 1}, s.Log)
	require.Equal(t, s.Replicas, s.UpToDate)
}

func TestRemovedHolderLosesItsEpoch(t *testing.T) {
	s := mustApply(t, installed(t), fsm.Command{Kind: fsm.KindSetReplicas, Replicas: []string{"c", "b"}})
	require.Empty(t, s.Holder)
	require.Equal(t, []string{"b", "c"}, s.UpToDate)

	_, err := formed(t).Apply(fsm.Command{Kind: fsm.KindSetReplicas, Replicas: []string{"a"}})
	require.ErrorIs(t, err, fsm.ErrMalformed, "DRBD replicas do not follow the voters")
}

func goldenChange() fsm.Change {
	return fsm.Change{
		Op: fsm.OpAppend, Epoch: 2, Run: 3, Seq: 4, Version: 5,
		Notes: fsm.Notes{Locks: []byte("L"), Commands: []byte("CC")}, Data: []byte("5: 0|IDLE()\n"),
	}
}

func TestChangeKeepsFormatVersion1(t *testing.T) {
	const golden = "01cd0e986c03020000000000000003000000000000000400000000000000050000000000000001000000020000004c4343353a20307c49444c4528290a"

	raw := goldenChange().Encode()
	require.Equal(t, golden, hex.EncodeToString(raw))

	for i := range raw {
		damaged := slices.Clone(raw)
		damaged[i] ^= 4

		_, err := fsm.DecodeChange(damaged)
		require.ErrorIs(t, err, fsm.ErrMalformed, "byte %d", i)
	}
}

func FuzzDecodeAndApplyChange(f *testing.F) {
	f.Add(goldenChange().Encode())

	f.Fuzz(func(t *testing.T, raw []byte) {
		if c, err := fsm.DecodeChange(raw); err == nil {
			require.Equal(t, raw, c.Encode())

			_, _, _ = installed(t).ApplyChange(c)
		}
	})
}
