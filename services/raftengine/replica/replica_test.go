package replica_test

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
	"antler/services/mfs/files"
	"antler/services/raftengine/replica"
)

func TestDataDirectoryFollowsTheLog(t *testing.T) {
	t.Parallel()

	n := serving(t)

	from, cursor, err := n.Read()
	require.NoError(t, err)
	require.NoError(t, from.Close())

	// The second batch exceeds the cursor's buffer.
	n.appendUpTo(10)
	n.change(fsm.OpRotate, nil)
	n.change(fsm.OpRotate, nil)
	n.appendUpTo(30_000)

	require.Eventually(t, func() bool { return n.stored().Version == 30_000 }, time.Minute, 10*time.Millisecond)
	require.Len(t, n.glob("mfs/changelog.*"), 2, "an empty changelog is not rotated")
	require.Equal(t, lines(1, 30_000), advance(t, cursor))

	n.appendUpTo(30_005)
	require.NoError(t, n.Flush())
	require.Equal(t, lines(30_000, 30_005), advance(t, cursor))
}

// withHistory returns a node whose image has version 25, with changelogs from 20 to 40 and a snapshot at 35.
func withHistory(t *testing.T) *node {
	n := serving(t)

	for _, version := range []uint64{10, 20, 30} {
		n.appendUpTo(version)
		n.change(fsm.OpRotate, nil)
	}

	n.appendUpTo(35)
	n.save(25)
	require.NoError(t, n.AdoptSavedImage())
	require.Len(t, n.store.SnapshotWanted, 1)
	require.NoError(t, n.raft.Snapshot().Error())
	n.appendUpTo(40)

	return n
}

func requireHistory(t *testing.T, n *node) {
	loaded, changelog := n.read()
	require.Equal(t, image(25), loaded)
	require.Equal(t, lines(20, 40), changelog)
	require.Equal(t, files.Stored{Version: 40, ID: 42}, n.stored())
}

func TestSnapshotRemovesWhatTheImageCovers(t *testing.T) {
	t.Parallel()

	n := withHistory(t)
	requireHistory(t, n)
	require.Len(t, n.glob("raft-X/files/*"), 3)
	require.Len(t, n.glob("mfs/changelog.*"), 2)
}

func TestUncommittedImageIsNeverUsed(t *testing.T) {
	t.Parallel()

	n := withHistory(t)
	n.save(41)
	require.NoError(t, n.AdoptSavedImage())
	require.NoError(t, n.Prepare())
	requireHistory(t, n)
}

func TestReplayRepairsTornChangelog(t *testing.T) {
	t.Parallel()

	n := withHistory(t)
	n.stop()

	// What follows the snapshot was not flushed, and a power cut has left garbage in its place.
	overwrite(t, n.data("changelog.0.mfs"), int64(len(lines(30, 36))), string(make([]byte, 5000)))

	n.start()
	n.lead()
	require.NoError(t, n.Prepare())
	requireHistory(t, n)

	changelog, err := os.ReadFile(n.data("changelog.0.mfs"))
	require.NoError(t, err)
	require.Equal(t, lines(30, 40), string(changelog))
}

func TestDamageIsDetectedAtOpen(t *testing.T) {
	t.Parallel()

	for name, damage := range map[string]func(t *testing.T, n *node){
		"image":               func(t *testing.T, n *node) { overwrite(t, n.data("metadata.mfs.back"), 1000, "y") },
		"flushed changelog":   func(t *testing.T, n *node) { overwrite(t, n.data("changelog.1.mfs"), 10, "9") },
		"truncated changelog": func(t *testing.T, n *node) { require.NoError(t, os.Truncate(n.data("changelog.0.mfs"), 3)) },
		"missing image":       func(t *testing.T, n *node) { require.NoError(t, os.Remove(n.glob("raft-X/files/image-*")[0])) },
		"missing snapshot":    func(t *testing.T, n *node) { require.NoError(t, os.RemoveAll(n.glob("raft-X/snapshots")[0])) },
		"committed entry": func(t *testing.T, n *node) {
			segments := n.glob("raft-X/wal/*.wal")
			path := segments[len(segments)-1]

			content, err := os.ReadFile(path)
			require.NoError(t, err)
			overwrite(t, path, int64(bytes.Index(content, []byte(lines(37, 38)))), "!")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			n := withHistory(t)
			n.stop()
			damage(t, n)
			require.ErrorContains(t, n.open(), "antlerctl node replace")
		})
	}
}

func TestDamageWhileOpenFailsTheStore(t *testing.T) {
	t.Parallel()

	n := withHistory(t)
	overwrite(t, n.data("metadata.mfs.back"), 1000, "y")

	require.ErrorIs(t, n.WriteImage(new(bytes.Buffer), 1, 0), replica.ErrDamaged)
	require.ErrorIs(t, <-n.store.Failed, replica.ErrDamaged)
	require.Error(t, n.raft.Barrier(0).Error(), "the log must accept nothing more")
}

func TestNewNodeReceivesSnapshotAndLaterImages(t *testing.T) {
	t.Parallel()

	a, b := withHistory(t), newNode(t, "b")
	require.NoError(t, os.MkdirAll(b.data(""), 0o700))
	require.NoError(t, os.WriteFile(b.data("metadata.mfs"), image(99), 0o600))

	b.start()
	a.transport.Connect("b", b.transport)
	require.NoError(t, a.raft.AddNonvoter("b", "b", 0, 0).Error())
	require.Eventually(t, func() bool { state, _ := b.State(); return state.Log.Next == 40 }, time.Minute, 10*time.Millisecond)

	requireHistory(t, b)
	require.Len(t, b.glob("saved-1/metadata.mfs"), 1, "earlier metadata is kept")

	a.save(40)
	require.NoError(t, a.AdoptSavedImage())

	var stream bytes.Buffer

	require.NoError(t, a.WriteImage(&stream, 2, 25))
	require.Zero(t, stream.Len(), "the image is of another lineage")
	require.NoError(t, a.WriteImage(&stream, 1, 25))
	require.ErrorIs(t, b.ReceiveImage(bytes.NewReader(stream.Bytes()[:5000]), 1), replica.ErrDamaged)
	require.NoError(t, b.ReceiveImage(&stream, 1))

	loaded, _ := b.read()
	require.Equal(t, image(40), loaded)

	// The received snapshot survives a restart.
	b.stop()
	b.start()
	require.Equal(t, files.Stored{Version: 40, ID: 42}, b.stored())
}

func TestRestoreKeepsOldDirectoryOnce(t *testing.T) {
	t.Parallel()

	n := withHistory(t)

	from, cursor, err := n.Read()
	require.NoError(t, err)
	require.NoError(t, from.Close())

	n.command(fsm.Command{Kind: fsm.KindRestore, Epoch: 2, Node: "a", Term: n.raft.CurrentTerm(), MetaVersion: 25, MetadataID: 42, Who: "ann", Why: "test"})
	n.install(2, 25, image(25))
	n.appendUpTo(27)

	_, err = cursor.Advance(nil)
	require.ErrorIs(t, err, replica.ErrOutdated)

	// The replay passes through the earlier lineage.
	n.stop()
	n.start()
	n.lead()
	require.NoError(t, n.Prepare())
	require.Equal(t, files.Stored{Version: 27, ID: 42}, n.stored())
	require.Len(t, n.glob("saved-*"), 1)

	old, err := files.ReadStored(n.glob("saved-1")[0], true)
	require.NoError(t, err)
	require.EqualValues(t, 40, old.Version)
}

var record = flag.String("record", "", "write a store with a history to this directory")

// testdata/format-1.tar.gz was made from the directory that -record writes. It must never change.
func TestFormatVersion1Opens(t *testing.T) {
	t.Parallel()

	if *record != "" {
		n := withHistory(t)
		n.stop()
		require.NoError(t, os.Rename(n.dir, *record))

		return
	}

	n := newNode(t, "a")
	require.NoError(t, exec.Command("tar", "-xzf", "testdata/format-1.tar.gz", "--no-same-owner", "-C", n.dir).Run())

	n.start()
	n.lead()
	requireHistory(t, n)
}
