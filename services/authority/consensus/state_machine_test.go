package consensus

import (
	"bytes"
	"io"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
)

func entry(t *testing.T, index, term uint64, c fsm.Command) *raft.Log {
	t.Helper()

	raw, err := c.Encode()
	require.NoError(t, err)

	return &raft.Log{Index: index, Term: term, Data: raw}
}

// A leader that lost its term and won another before its grant entered the log has decided on stale lease information.
func TestApplyRejectsGrantFromAnotherTerm(t *testing.T) {
	for _, kind := range []fsm.Kind{fsm.KindForceGrant, fsm.KindRestore} {
		r := &StateMachine{onChange: func() {}}

		out, ok := r.Apply(entry(t, 1, 5, fsm.Command{Kind: kind, Epoch: 1, Node: "n1", Term: 4, Who: "ann", Why: "fire"})).(Result)
		require.True(t, ok)
		require.ErrorIs(t, out.Err, fsm.ErrStaleTerm, kind)
	}

	r := &StateMachine{onChange: func() {}}
	r.Apply(entry(t, 1, 4, fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"n1"}}))

	grant := fsm.Command{Kind: fsm.KindGrant, Epoch: 1, Node: "n1", Term: 4}

	out, ok := r.Apply(entry(t, 2, 5, grant)).(Result)
	require.True(t, ok)
	require.ErrorIs(t, out.Err, fsm.ErrStaleTerm)
	require.Zero(t, out.State.Epoch)
	require.EqualValues(t, 2, out.Index)

	out, ok = r.Apply(entry(t, 3, 4, grant)).(Result)
	require.True(t, ok)
	require.NoError(t, out.Err)
	require.EqualValues(t, 1, out.State.Epoch)
}

func TestApplyRejectsMalformedEntry(t *testing.T) {
	r := &StateMachine{onChange: func() {}}

	out, ok := r.Apply(&raft.Log{Index: 1, Term: 1, Data: []byte("garbage that is long enough")}).(Result)
	require.True(t, ok)
	require.ErrorIs(t, out.Err, fsm.ErrMalformed)
}

func TestRestoreReplacesState(t *testing.T) {
	calls := 0
	r := &StateMachine{onChange: func() { calls++ }}
	raw, err := fsm.EncodeState(fsm.State{Epoch: 3, Holder: "n1"}, 17)
	require.NoError(t, err)

	require.NoError(t, r.Restore(io.NopCloser(bytes.NewReader(raw))))

	state, index := r.Read()
	require.EqualValues(t, 3, state.Epoch)
	require.EqualValues(t, 17, index)
	require.Equal(t, 1, calls)
	require.Error(t, r.Restore(io.NopCloser(bytes.NewReader([]byte(`{"v":99}`)))))
}
