//go:build packages

package preload_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// More types of packets.
const (
	register     = 100
	load         = 103 // of a chunkserver, each second
	truncateFile = 464
)

// commands are those that a chunkserver gets before a write.
var commands = []struct {
	name       string
	before     func(*cluster)
	does, want string
	lost       uint32
}{
	{"make", nothing, write("new", 0), "new", create},
	{"raise the version", inherited, write("new", 3), "oldnew", setVersion},
	{"copy", shared, write("new", 3), "oldnew", duplicate},
	{"cut", written, "truncate -s 2 f", "ol", truncate},
}

// MooseFS itself says that there is no space.
func TestAWriteGoesOnWhenItsChunkserversAreBack(t *testing.T) {
	for _, story := range commands {
		t.Run(story.name, func(t *testing.T) {
			c := newCluster(t, true)
			story.before(c)

			lost := c.chunkserver.lose(t, story.lost)
			done := c.begin(c.writer, story.does)

			lost()
			c.chunkserver.mend()
			done()
			require.Equal(t, story.want, c.run(c.other, "cat f"))
		})
	}
}

// The master has given up on it, so the file is whole, and a snapshot takes it so.
func TestAChunkIsNotCutForATruncateThatFailed(t *testing.T) {
	c := newCluster(t, true)
	written(c)

	lost := c.chunkserver.lose(t, truncate)
	refused := c.writer.expect(t, truncateFile+1)
	done := c.begin(c.writer, "truncate -s 2 f")

	lost()
	c.chunkserver.away.Lock()
	c.chunkserver.mend()
	refused()
	c.tool("mfsmakesnapshot", c.other.dir+"/f", c.other.dir+"/snapshot")
	c.chunkserver.away.Unlock()
	done()
	require.Equal(t, "old", c.run(c.other, "cat snapshot"))
}

// The master and all of a chunk's servers lose their power. These register, and more than once, before they can do anything.
func TestAWriteWaitsForAChunkserverThatReadsItsDisk(t *testing.T) {
	for _, story := range commands {
		t.Run(story.name, func(t *testing.T) {
			c := newCluster(t, true)
			story.before(c)

			lost := c.chunkserver.lose(t, story.lost)
			done := c.begin(c.writer, story.does)

			lost()
			c.endMaster(syscall.SIGKILL)
			c.killChunkserver()

			read := c.slowDisk()

			c.startMaster()
			c.startChunkserver()

			for range 3 {
				registered := c.chunkserver.expect(t, register)

				c.chunkserver.mend()
				registered()
				c.chunkserver.expect(t, load)()
			}

			read()
			done()
			require.Equal(t, story.want, c.run(c.other, "cat f"))
		})
	}
}

func TestAChunkThatIsLostIsSaidToBe(t *testing.T) {
	c := newCluster(t, true)
	written(c)
	c.killChunkserver()
	c.run(c.chunkserver, "rm */chunk_*.mfs")
	c.startChunkserver()
	require.Contains(t, c.run(c.other, "! cat f"), "No such device or address")
}

func TestADiskThatIsFullIsSaidToBe(t *testing.T) {
	c := newCluster(t, true)
	c.killChunkserver()

	// A chunkserver leaves 256 MiB free.
	require.NoError(t, syscall.Mount("tmpfs", c.chunkserver.dir, "tmpfs", 0, "size=200m"))
	t.Cleanup(func() { _ = syscall.Unmount(c.chunkserver.dir, syscall.MNT_DETACH) })
	c.startChunkserver()
	require.Contains(t, c.run(c.writer, "! "+write("new", 0)), "No space left on device")
}
