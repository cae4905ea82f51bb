package replica

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/stretchr/testify/require"
)

func entryOfSize(index uint64, size int) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Data: bytes.Repeat([]byte{byte(index)}, size)}
}

// crashedWhileSealing returns a log whose second entry has filled the segment, without a record of the next segment.
func crashedWhileSealing(t *testing.T) (dir, segment string) {
	dir = filepath.Join(t.TempDir(), "wal")
	require.NoError(t, os.Mkdir(dir, 0o700))

	log, err := openWAL(dir, hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, log.StoreLog(entryOfSize(1, 100)))

	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	require.NoError(t, err)

	meta, err := os.ReadFile(filepath.Join(dir, metadb.FileName))
	require.NoError(t, err)
	require.NoError(t, log.StoreLog(entryOfSize(2, walSegmentSize)))
	require.NoError(t, log.StoreLog(entryOfSize(3, 1)), "this waits for the rotation")
	require.NoError(t, log.Close())
	require.NoError(t, os.WriteFile(filepath.Join(dir, metadb.FileName), meta, 0o600))

	return dir, segments[0]
}

func TestLogIsWritableAfterCrashWhileSealing(t *testing.T) {
	t.Parallel()

	for name, wantLast := range map[string]uint64{"complete": 2, "torn": 1} {
		dir, segment := crashedWhileSealing(t)

		if name == "torn" {
			content, err := os.ReadFile(segment)
			require.NoError(t, err)

			clear(content[4096:8192])
			require.NoError(t, os.WriteFile(segment, content, 0o600))
		}

		for range 2 {
			log, err := openWAL(dir, hclog.NewNullLogger())
			require.NoError(t, err, name)

			last, err := log.LastIndex()
			require.NoError(t, err)
			require.Equal(t, wantLast, last, name)

			var first raft.Log

			require.NoError(t, log.GetLog(1, &first))
			require.Equal(t, entryOfSize(1, 100).Data, first.Data)
			require.NoError(t, log.StoreLog(entryOfSize(last+1, 10)), name)
			require.NoError(t, log.StoreLog(entryOfSize(last+2, 10)), name)
			require.NoError(t, log.Close())

			wantLast += 2
		}
	}
}

func TestFailedOpenCanBeRetried(t *testing.T) {
	t.Parallel()

	dir, segment := crashedWhileSealing(t)
	require.NoError(t, os.Rename(segment, dir+".kept"))
	require.NoError(t, os.Mkdir(segment, 0o700))

	_, err := openWAL(dir, hclog.NewNullLogger())
	require.Error(t, err)

	require.NoError(t, os.Remove(segment))
	require.NoError(t, os.Rename(dir+".kept", segment))

	log, err := openWAL(dir, hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, log.Close())
}
