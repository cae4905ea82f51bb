//go:build packages

package preload_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/metadata/files"
)

// These tests run Debian's MooseFS on this machine, as root: `make test-interrupted`.

// Types of packets, from MooseFS's MFSCommunication.h. That of an answer is the next one.
const (
	create     = 110
	duplicate  = 130
	setVersion = 140
	truncate   = 160
	dupTrunc   = 170
	writeChunk = 434
	writeEnd   = 436
)

// write is a command that puts text into the file f at an offset. Root would be spared a check for space.
func write(text string, at int) string {
	return fmt.Sprintf("printf %s | setpriv --reuid 1000 dd of=f bs=1k seek=%d oflag=seek_bytes conv=notrunc,fsync status=none", text, at)
}

func nothing(*cluster) {}

func written(c *cluster) { c.run(c.writer, write("old", 0)) }

// shared is a chunk that has to be copied before it is changed.
func shared(c *cluster) {
	written(c)
	c.tool("mfsmakesnapshot", c.writer.dir+"/f", c.writer.dir+"/snapshot")
}

// inherited is a chunk of an earlier master, whose version goes up before it is changed.
func inherited(c *cluster) {
	written(c)
	c.endMaster(syscall.SIGKILL)
	c.startMaster()
}

// Wherever in a write the master is killed, the write goes on without an error, and without waiting for a lock.
func TestAWriteGoesOnWithTheNextMaster(t *testing.T) {
	for _, story := range []struct {
		name       string
		before     func(*cluster)
		does, want string
		lost       uint32
	}{
		{"the chunk was never made", nothing, write("new", 0), "new", create},
		{"it was made", nothing, write("new", 0), "new", create + 1},
		{"the client never heard of a new chunk", nothing, write("new", 0), "new", writeChunk + 1},
		{"nor of an old one", written, write("new", 3), "oldnew", writeChunk + 1},
		{"its version never went up", inherited, write("new", 3), "oldnew", setVersion},
		{"it went up", inherited, write("new", 3), "oldnew", setVersion + 1},
		{"a snapshot's chunk was never copied", shared, write("new", 3), "oldnew", duplicate},
		{"it was copied", shared, write("new", 3), "oldnew", duplicate + 1},
		{"the chunk was never cut", written, "truncate -s 2 f", "ol", truncate},
		{"it was cut", written, "truncate -s 2 f", "ol", truncate + 1},
		{"a snapshot's chunk was never cut", shared, "truncate -s 2 f", "ol", dupTrunc},
	} {
		for _, journal := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s journal %t", story.name, journal), func(t *testing.T) {
				c := newCluster(t, journal)
				story.before(c)

				link := c.chunkserver
				if story.lost > writeChunk {
					link = c.writer
				}

				lost := link.lose(t, story.lost)
				done := c.begin(c.writer, story.does)

				lost()
				c.endMaster(syscall.SIGKILL)
				link.mend()
				c.startMaster()
				done()
				require.Equal(t, story.want, c.run(c.other, "cat f"))
			})
		}
	}
}

// A master that is stopped begins another changelog, and the next may be killed before it has got any further.
func TestAWriteOutlastsTwoMasters(t *testing.T) {
	c := newCluster(t, true)
	shared(c)

	lost := c.chunkserver.lose(t, duplicate)
	done := c.begin(c.writer, write("new", 3))

	lost()
	c.endMaster(syscall.SIGKILL)

	lost = c.chunkserver.expect(t, duplicate)
	c.startMaster()
	lost()
	c.endMaster(syscall.SIGTERM)
	c.chunkserver.mend()
	c.startMaster()
	done()
	require.Equal(t, "oldnewold", c.run(c.other, "cat f snapshot"))
}

// The changelog was mended, or the next node's disk is of the other kind.
func TestAWriteOutlastsTheJournal(t *testing.T) {
	for _, another := range []bool{true, false} {
		t.Run(fmt.Sprintf("another %t", another), func(t *testing.T) {
			c := newCluster(t, true)
			lost := c.chunkserver.lose(t, create)
			done := c.begin(c.writer, write("new", 0))

			lost()
			c.endMaster(syscall.SIGKILL)
			require.NoError(t, files.ReplayJournal(c.data))
			require.NoError(t, files.RetireJournal(c.data))

			if another {
				require.NoError(t, files.MakeJournal(c.data))
			}

			c.chunkserver.mend()
			c.startMaster()
			done()
		})
	}
}

// Two copies are asked for here, of one chunkserver.
func TestAChunkThatLacksACopyIsWrittenToSoonAfterAStart(t *testing.T) {
	c := newCluster(t, true)
	inherited(c)

	started := time.Now()

	c.run(c.writer, write("new", 3))
	require.Less(t, time.Since(started), 5*time.Second, "so long MooseFS waits by itself")
}

func TestAClientThatWasCutOffDoesNotWaitForItself(t *testing.T) {
	c := newCluster(t, true)
	lost := c.writer.lose(t, writeChunk+1)
	done := c.begin(c.writer, write("new", 0))

	lost()
	c.writer.mend()
	done()
	require.Equal(t, "new", c.run(c.other, "cat f"))
}

func TestAWriterAtWorkKeepsItsLock(t *testing.T) {
	for _, journal := range []bool{true, false} {
		t.Run(fmt.Sprintf("journal %t", journal), func(t *testing.T) {
			c := newCluster(t, journal)
			lost := c.writer.lose(t, writeEnd)
			first := c.begin(c.writer, write("first", 0))

			lost()
			c.endMaster(syscall.SIGKILL)
			c.startMaster()

			asked := c.other.expect(t, writeChunk)
			second := c.begin(c.other, write("second", 5))

			asked()
			// The master takes a client's requests in their order.
			c.run(c.other, "mkdir later")
			require.NotContains(t, c.said("mfsmaster"), "nobody writes under its lock")

			c.writer.mend()
			first()
			second()
			require.Equal(t, "firstsecond", c.run(c.other, "cat f"))
		})
	}
}

// MooseFS itself would take it for the end of the other client's write.
func TestAWriteThatIsEndedTwiceEndsNoOther(t *testing.T) {
	c := newCluster(t, true)
	lost := c.writer.lose(t, writeEnd+1)
	first := c.begin(c.writer, write("first", 0))

	lost()

	lost = c.other.lose(t, writeEnd)
	second := c.begin(c.other, write("second", 5))

	lost()
	c.writer.mend()
	first()
	require.Equal(t, "1\n", c.run(c.writer, "grep -c UNLOCK "+c.data+"/changelog.0.mfs"))

	c.other.mend()
	second()
	require.Equal(t, "firstsecond", c.run(c.other, "cat f"))
}
