package authority

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

// The released store has a snapshot from the middle of its log. Both ways to start from it must reach the same state.
func TestReleasedRaftStoreReplays(t *testing.T) {
	dir := t.TempDir()
	compat.Copy(t, "raft.db.gz", dir)
	require.NoError(t, os.CopyFS(filepath.Join(dir, "snapshots"), os.DirFS(compat.Path("snapshots"))))

	s, err := openStore(dir, hclog.NewNullLogger())
	require.NoError(t, err)

	defer func() { require.NoError(t, s.close()) }()

	last, err := s.log.LastIndex()
	require.NoError(t, err)

	replay := func(fsm *replicated, first uint64) {
		for index := first; index <= last; index++ {
			var entry raft.Log
			require.NoError(t, s.log.GetLog(index, &entry))

			if entry.Type == raft.LogCommand {
				require.NoError(t, fsm.apply(&entry).err, "entry %d: %s", index, entry.Data)
			}
		}

		replayed, err := EncodeState(fsm.read())
		require.NoError(t, err)
		compat.Equal(t, "replayed-state.json", replayed)
	}

	replay(&replicated{}, 1)

	snapshots, err := s.snapshots.List()
	require.NoError(t, err)
	require.Len(t, snapshots, 1)

	meta, content, err := s.snapshots.Open(snapshots[0].ID)
	require.NoError(t, err)
	require.Len(t, meta.Configuration.Servers, 1)
	require.EqualValues(t, "n1", meta.Configuration.Servers[0].ID)

	restored := &replicated{changed: func() {}}
	require.NoError(t, restored.Restore(content))
	replay(restored, meta.Index+1)
}

func TestReleasedIdentityLoads(t *testing.T) {
	want := identity{
		Incarnation: "STOREOFN1", ClusterID: "cluster-1", Node: "n1", Run: 1772366400,
		Roster: map[string]string{"n1": "STOREOFN1", "n2": "STOREOFN2", "n3": "STOREOFN3"},
	}

	dir := t.TempDir()
	require.NoError(t, want.save(dir))
	compat.EqualFile(t, "identity.json", filepath.Join(dir, "identity.json"))

	got, err := readIdentity(compat.Path(""))
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// /run/antler/serving/lease and /run/antler/guard hold an expiry in nanoseconds of CLOCK_BOOTTIME. The released file
// has one of about 100 years.
func TestReleasedLeaseFileLoads(t *testing.T) {
	const year = 365 * 24 * time.Hour

	left, known, err := LeaseFile(compat.Path("lease")).Recall()
	require.NoError(t, err)
	require.True(t, known)
	require.InDelta(t, 100, float64(left)/float64(year), 5)

	path := filepath.Join(t.TempDir(), "lease")
	require.NoError(t, LeaseFile(path).Remember(time.Second))

	written, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Regexp(t, `^\d{20}\n$`, string(written))
}
