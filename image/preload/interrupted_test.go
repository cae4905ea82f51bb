//go:build packages

package preload_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/mfs/files"
)

// These tests run Debian's MooseFS on the host and need root: `make test-interrupted`.

// Packet types from MooseFS's MFSCommunication.h. A reply's type is that of its request plus one.
const (
	create     = 110
	duplicate  = 130
	setVersion = 140
	truncate   = 160
	dupTrunc   = 170
	writeChunk = 434
	writeEnd   = 436
)

// write returns a command that writes text to the file f at an offset. It drops privileges, because root bypasses a
// free space check.
func write(text string, at int) string {
	return fmt.Sprintf("printf %s | setpriv --reuid 1000 dd of=f bs=1k seek=%d oflag=seek_bytes conv=notrunc,fsync status=none", text, at)
}

func nothing(*cluster) {}

func written(c *cluster) { c.run(c.writer, write("old", 0)) }

// shared creates a chunk that a snapshot shares, so it must be duplicated before it is modified.
func shared(c *cluster) {
	written(c)
	c.tool("mfsmakesnapshot", c.writer.dir+"/f", c.writer.dir+"/snapshot")
}

// inherited creates a chunk under an earlier master, so its version must be incremented before it is modified.
func inherited(c *cluster) {
	written(c)
	c.stopMaster(syscall.SIGKILL)
	c.startMaster()
}

// At whichever step of a write the master is killed, the write resumes without an error and without waiting for a
// lock.
func TestWriteResumesAfterMasterRestart(t *testing.T) {
	for _, tc := range []struct {
		name         string
		before       func(*cluster)
		script, want string
		lost         uint32
	}{
		{"create request lost", nothing, write("new", 0), "new", create},
		{"create reply lost", nothing, write("new", 0), "new", create + 1},
		{"write reply lost for a new chunk", nothing, write("new", 0), "new", writeChunk + 1},
		{"write reply lost for an existing chunk", written, write("new", 3), "oldnew", writeChunk + 1},
		{"set version request lost", inherited, write("new", 3), "oldnew", setVersion},
		{"set version reply lost", inherited, write("new", 3), "oldnew", setVersion + 1},
		{"duplicate request lost", shared, write("new", 3), "oldnew", duplicate},
		{"duplicate reply lost", shared, write("new", 3), "oldnew", duplicate + 1},
		{"truncate request lost", written, "truncate -s 2 f", "ol", truncate},
		{"truncate reply lost", written, "truncate -s 2 f", "ol", truncate + 1},
		{"duplicate and truncate request lost", shared, "truncate -s 2 f", "ol", dupTrunc},
	} {
		for _, journal := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s journal %t", tc.name, journal), func(t *testing.T) {
				c := newCluster(t, journal)
				tc.before(c)

				link := c.chunkserver
				if tc.lost > writeChunk {
					link = c.writer
				}

				lost := link.drop(t, tc.lost)
				done := c.begin(c.writer, tc.script)

				lost()
				c.stopMaster(syscall.SIGKILL)
				link.heal()
				c.startMaster()
				done()
				require.Equal(t, tc.want, c.run(c.other, "cat f"))
			})
		}
	}
}

// A clean stop rotates the changelog, and the next master may be killed before it makes any progress.
func TestWriteSurvivesTwoMasterRestarts(t *testing.T) {
	c := newCluster(t, true)
	shared(c)

	lost := c.chunkserver.drop(t, duplicate)
	done := c.begin(c.writer, write("new", 3))

	lost()
	c.stopMaster(syscall.SIGKILL)

	lost = c.chunkserver.expect(t, duplicate)
	c.startMaster()
	lost()
	c.stopMaster(syscall.SIGTERM)
	c.chunkserver.heal()
	c.startMaster()
	done()
	require.Equal(t, "oldnewold", c.run(c.other, "cat f snapshot"))
}

// The journal is retired if the changelog was repaired, or if the next node has the other kind of disk.
func TestWriteSurvivesJournalRetirement(t *testing.T) {
	for _, another := range []bool{true, false} {
		t.Run(fmt.Sprintf("new journal %t", another), func(t *testing.T) {
			c := newCluster(t, true)
			lost := c.chunkserver.drop(t, create)
			done := c.begin(c.writer, write("new", 0))

			lost()
			c.stopMaster(syscall.SIGKILL)
			require.NoError(t, files.ReplayJournal(c.data))
			require.NoError(t, files.RetireJournal(c.data))

			if another {
				require.NoError(t, files.MakeJournal(c.data))
			}

			c.chunkserver.heal()
			c.startMaster()
			done()
		})
	}
}

// The goal is two copies, but there is only one chunkserver.
func TestUndergoalChunkIsWritableSoonAfterStart(t *testing.T) {
	c := newCluster(t, true)
	inherited(c)

	started := time.Now()

	c.run(c.writer, write("new", 3))
	require.Less(t, time.Since(started), 5*time.Second, "the write must skip MooseFS's 5 s startup delay")
}

func TestReconnectedClientSkipsOwnLock(t *testing.T) {
	c := newCluster(t, true)
	lost := c.writer.drop(t, writeChunk+1)
	done := c.begin(c.writer, write("new", 0))

	lost()
	c.writer.heal()
	done()
	require.Equal(t, "new", c.run(c.other, "cat f"))
}

func TestActiveWriterKeepsLock(t *testing.T) {
	for _, journal := range []bool{true, false} {
		t.Run(fmt.Sprintf("journal %t", journal), func(t *testing.T) {
			c := newCluster(t, journal)
			lost := c.writer.drop(t, writeEnd)
			first := c.begin(c.writer, write("first", 0))

			lost()
			c.stopMaster(syscall.SIGKILL)
			c.startMaster()

			asked := c.other.expect(t, writeChunk)
			second := c.begin(c.other, write("second", 5))

			asked()
			// The master handles a client's requests in order.
			c.run(c.other, "mkdir later")
			require.NotContains(t, c.output("mfsmaster"), "nobody writes under its lock")

			c.writer.heal()
			first()
			second()
			require.Equal(t, "firstsecond", c.run(c.other, "cat f"))
		})
	}
}

// Unmodified MooseFS would treat the repeated request as the end of the other client's write.
func TestRepeatedWriteEndKeepsOtherLock(t *testing.T) {
	c := newCluster(t, true)
	lost := c.writer.drop(t, writeEnd+1)
	first := c.begin(c.writer, write("first", 0))

	lost()

	lost = c.other.drop(t, writeEnd)
	second := c.begin(c.other, write("second", 5))

	lost()
	c.writer.heal()
	first()
	require.Equal(t, "1\n", c.run(c.writer, "grep -c UNLOCK "+c.data+"/changelog.0.mfs"))

	c.other.heal()
	second()
	require.Equal(t, "firstsecond", c.run(c.other, "cat f"))
}
