package consensus

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/services/authority/fsm"
)

// The released store has a snapshot from the middle of its log. Both ways to start from it must reach the same state.
func TestReleasedRaftStoreReplays(t *testing.T) {
	dir := t.TempDir()
	compat.Copy(t, "raft.db.gz", dir)
	require.NoError(t, os.CopyFS(filepath.Join(dir, "snapshots"), os.DirFS(compat.Path("snapshots"))))

	s, err := OpenStore(dir, hclog.NewNullLogger())
	require.NoError(t, err)

	defer func() { require.NoError(t, s.Close()) }()

	last, err := s.Log.LastIndex()
	require.NoError(t, err)

	replay := func(machine *StateMachine, first uint64) {
		for index := first; index <= last; index++ {
			var entry raft.Log
			require.NoError(t, s.Log.GetLog(index, &entry))

			if entry.Type == raft.LogCommand {
				require.NoError(t, machine.apply(&entry).Err, "entry %d: %s", index, entry.Data)
			}
		}

		replayed, err := fsm.EncodeState(machine.Read())
		require.NoError(t, err)
		compat.Equal(t, "replayed-state.json", replayed)
	}

	replay(&StateMachine{}, 1)

	snapshots, err := s.Snapshots.List()
	require.NoError(t, err)
	require.Len(t, snapshots, 1)

	meta, content, err := s.Snapshots.Open(snapshots[0].ID)
	require.NoError(t, err)
	require.Len(t, meta.Configuration.Servers, 1)
	require.EqualValues(t, "n1", meta.Configuration.Servers[0].ID)

	restored := &StateMachine{onChange: func() {}}
	require.NoError(t, restored.Restore(content))
	replay(restored, meta.Index+1)
}
