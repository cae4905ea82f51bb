package replica

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestUnsavedTermStopsVotesAndEntries(t *testing.T) {
	r, store, err := Open(Options{Dir: t.TempDir(), Incarnation: "X", Owner: -1, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)

	defer func() { _ = store.Close() }()

	broken, err := openWAL(t.TempDir(), hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, broken.Close())

	require.NoError(t, guardedLog{broken, r}.SetUint64([]byte("CurrentTerm"), 2), "Raft panics on an error")
	require.Len(t, store.Failed, 1)

	// The disk works again, but the term is lost.
	require.Error(t, store.Log.SetUint64([]byte("LastVoteTerm"), 2))
	require.Error(t, store.Log.StoreLog(&raft.Log{Index: 1, Term: 2}))
}
