//go:build packages

package suite

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
	"antler/services/mfs/files"
)

// Packet types from MooseFS's MFSCommunication.h. A reply's type is that of its request plus one.
const (
	packetCreate     = 110
	packetDuplicate  = 130
	packetSetVersion = 140
	packetTruncate   = 160
	packetDupTrunc   = 170
	packetWriteChunk = 434
	packetWriteEnd   = 436
)

// abandonedLock is in the line that the master logs when it releases a lock.
const abandonedLock = "releasing an abandoned lock"

// writeAt returns a command that writes text to the file f at an offset. It drops privileges, because root bypasses a
// free space check.
func writeAt(text string, at int) string {
	return fmt.Sprintf("printf %s | setpriv --reuid 1000 dd of=f bs=1k seek=%d oflag=seek_bytes conv=notrunc,fsync status=none", text, at)
}

func noChunk(*writeCluster) {}

func writtenChunk(c *writeCluster) { c.writer.Run(writeAt("old", 0)) }

// sharedChunk creates a chunk that a snapshot shares, so it must be duplicated before it is modified.
func sharedChunk(c *writeCluster) {
	writtenChunk(c)
	c.Tool("mfsmakesnapshot", c.writer.Dir+"/f", c.writer.Dir+"/snapshot")
}

// inheritedChunk creates a chunk under an earlier master, so its version must be incremented before it is modified.
func inheritedChunk(c *writeCluster) {
	writtenChunk(c)
	c.master.Kill()
	c.startMaster()
}

// At whichever step of a write the master is killed, the write resumes without an error and without waiting for a
// lock.
func TestInterruptedWriteResumesAfterMasterRestart(t *testing.T) {
	t.Parallel()

	for _, tc := range []struct {
		name         string
		before       func(*writeCluster)
		script, want string
		lost         uint32
	}{
		{"create request lost", noChunk, writeAt("new", 0), "new", packetCreate},
		{"create reply lost", noChunk, writeAt("new", 0), "new", packetCreate + 1},
		{"write reply lost for a new chunk", noChunk, writeAt("new", 0), "new", packetWriteChunk + 1},
		{"write reply lost for an existing chunk", writtenChunk, writeAt("new", 3), "oldnew", packetWriteChunk + 1},
		{"set version request lost", inheritedChunk, writeAt("new", 3), "oldnew", packetSetVersion},
		{"set version reply lost", inheritedChunk, writeAt("new", 3), "oldnew", packetSetVersion + 1},
		{"duplicate request lost", sharedChunk, writeAt("new", 3), "oldnew", packetDuplicate},
		{"duplicate reply lost", sharedChunk, writeAt("new", 3), "oldnew", packetDuplicate + 1},
		{"truncate request lost", writtenChunk, "truncate -s 2 f", "ol", packetTruncate},
		{"truncate reply lost", writtenChunk, "truncate -s 2 f", "ol", packetTruncate + 1},
		{"duplicate and truncate request lost", sharedChunk, "truncate -s 2 f", "ol", packetDupTrunc},
	} {
		for _, journal := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s journal %t", tc.name, journal), func(t *testing.T) {
				if !journal || tc.lost%2 == 1 && tc.lost != packetWriteChunk+1 {
					exhaustive(t)
				}

				c := newWriteCluster(t, journal)
				tc.before(c)

				link := c.chunkserver.Link
				if tc.lost > packetWriteChunk {
					link = c.writer.Link
				}

				lost := link.Drop(tc.lost)
				done := c.writer.Begin(tc.script)

				lost()
				c.master.Kill()
				link.Heal()
				c.startMaster()
				done()
				require.Equal(t, tc.want, c.other.Run("cat f"))
			})
		}
	}
}

// A clean stop rotates the changelog, and the next master may be killed before it makes any progress.
func TestInterruptedWriteSurvivesTwoMasterRestarts(t *testing.T) {
	exhaustive(t)

	c := newWriteCluster(t, true)
	sharedChunk(c)

	lost := c.chunkserver.Drop(packetDuplicate)
	done := c.writer.Begin(writeAt("new", 3))

	lost()
	c.master.Kill()

	lost = c.chunkserver.Expect(packetDuplicate)
	c.startMaster()
	lost()
	c.master.Stop()
	c.chunkserver.Heal()
	c.startMaster()
	done()
	require.Equal(t, "oldnewold", c.other.Run("cat f snapshot"))
}

// The journal is retired if the changelog was repaired, or if the next node has the other kind of disk.
func TestInterruptedWriteSurvivesJournalRetirement(t *testing.T) {
	exhaustive(t)
	t.Parallel()

	for _, another := range []bool{true, false} {
		t.Run(fmt.Sprintf("new journal %t", another), func(t *testing.T) {
			c := newWriteCluster(t, true)
			lost := c.chunkserver.Drop(packetCreate)
			done := c.writer.Begin(writeAt("new", 0))

			lost()
			c.master.Kill()
			require.NoError(t, files.ReplayJournal(c.Data))
			require.NoError(t, files.RetireJournal(c.Data))

			if another {
				require.NoError(t, files.MakeJournal(c.Data))
			}

			c.chunkserver.Heal()
			c.startMaster()
			done()
		})
	}
}

// The goal is two copies, but there is only one chunkserver. The master refuses the write until the wait is over.
func TestInterruptedStartupWaitIsConfigurable(t *testing.T) {
	c := newWriteCluster(t, true)
	writtenChunk(c)
	c.master.Kill()
	c.master.Config = []string{"ANTLER_STARTUP_WAIT=600"}
	c.startMaster()
	c.AwaitChunkservers(1)

	refused := c.writer.Expect(packetWriteChunk + 1)
	done := c.writer.Begin(writeAt("new", 3))

	refused()
	require.Equal(t, "1\n", c.other.Run("grep -c WRITE "+c.Data+"/changelog.0.mfs"))

	c.master.Kill()
	c.master.Config = []string{noStartupWait}
	c.startMaster()
	done()
	require.Equal(t, "oldnew", c.other.Run("cat f"))
}

// These writes need more notes than a journal block holds.
func TestInterruptedManyWritesResume(t *testing.T) {
	t.Parallel()

	const writes = 120

	// Hundreds of flushes take too long on a busy disk.
	cluster := testcluster.New(t)
	require.NoError(t, syscall.Mount("tmpfs", cluster.Data, "tmpfs", 0, ""))
	t.Cleanup(func() { _ = syscall.Unmount(cluster.Data, syscall.MNT_DETACH) })
	require.NoError(t, os.WriteFile(filepath.Join(cluster.Data, "metadata.mfs"), []byte(files.Empty), 0o600))

	c := startWriteCluster(t, cluster, true)
	c.chunkserver.Drop(packetCreate + 1)
	// Every file is written before the first is closed, which waits for the master.
	done := c.writer.Begin(fmt.Sprintf(`perl -e 'open($f[$_], ">", $_) && syswrite($f[$_], "x") || die for 1..%d; close($_) || die for @f[1..$#f]'`, writes))

	testcluster.Await(t, "all commands", func() bool { return c.chunkserver.Seen(packetCreate+1) == writes })
	c.master.Kill()
	c.chunkserver.Heal()
	c.startMaster()
	done()
	require.Equal(t, strings.Repeat("x", writes), c.other.Run("cat *"))
	require.Equal(t, writes, strings.Count(c.master.Output(), abandonedLock))
	require.Equal(t, writes, strings.Count(c.master.Output(), "repeated a command"))
}

func TestInterruptedReconnectedClientSkipsOwnLock(t *testing.T) {
	c := newWriteCluster(t, true)
	lost := c.writer.Drop(packetWriteChunk + 1)
	done := c.writer.Begin(writeAt("new", 0))

	lost()
	c.writer.Heal()
	done()
	require.Equal(t, "new", c.other.Run("cat f"))
}

func TestInterruptedActiveWriterKeepsLock(t *testing.T) {
	t.Parallel()

	for _, journal := range []bool{true, false} {
		t.Run(fmt.Sprintf("journal %t", journal), func(t *testing.T) {
			c := newWriteCluster(t, journal)
			lost := c.writer.Drop(packetWriteEnd)
			first := c.writer.Begin(writeAt("first", 0))

			lost()
			c.master.Kill()
			c.startMaster()

			asked := c.other.Expect(packetWriteChunk)
			second := c.other.Begin(writeAt("second", 5))

			asked()
			// The master handles a client's requests in order.
			c.other.Run("mkdir later")
			require.NotContains(t, c.master.Output(), abandonedLock)

			c.writer.Heal()
			first()

			// The chunk lacks a copy. Unmodified MooseFS then often lets the second request time out after 30 s.
			unlocked := time.Now()

			second()
			require.Less(t, time.Since(unlocked), 25*time.Second, "the unlock must resume the waiting request")
			require.Equal(t, "firstsecond", c.other.Run("cat f"))
		})
	}
}

// Unmodified MooseFS would treat the repeated request as the end of the other client's write.
func TestInterruptedRepeatedWriteEndKeepsOtherLock(t *testing.T) {
	c := newWriteCluster(t, true)
	lost := c.writer.Drop(packetWriteEnd + 1)
	first := c.writer.Begin(writeAt("first", 0))

	lost()

	lost = c.other.Drop(packetWriteEnd)
	second := c.other.Begin(writeAt("second", 5))

	lost()
	c.writer.Heal()
	first()
	require.Equal(t, "1\n", c.writer.Run("grep -c UNLOCK "+c.Data+"/changelog.0.mfs"))

	c.other.Heal()
	second()
	require.Equal(t, "firstsecond", c.other.Run("cat f"))
}
