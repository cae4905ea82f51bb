//go:build packages

package suite

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// More packet types.
const (
	packetRegister     = 100
	packetLoad         = 103 // sent by a chunkserver every second
	packetTruncateFile = 464
)

// chunkCommands are the chunk operations that a chunkserver receives before a write.
var chunkCommands = []struct {
	name         string
	before       func(*writeCluster)
	script, want string
	lost         uint32
}{
	{"create", noChunk, writeAt("new", 0), "new", packetCreate},
	{"set version", inheritedChunk, writeAt("new", 3), "oldnew", packetSetVersion},
	{"duplicate", sharedChunk, writeAt("new", 3), "oldnew", packetDuplicate},
	{"truncate", writtenChunk, "truncate -s 2 f", "ol", packetTruncate},
}

// Unmodified MooseFS fails the write with ENOSPC.
func TestInterruptedWriteResumesAfterChunkserverReconnects(t *testing.T) {
	exhaustive(t)
	t.Parallel()

	for _, tc := range chunkCommands {
		t.Run(tc.name, func(t *testing.T) {
			c := newWriteCluster(t, true)
			tc.before(c)

			lost := c.chunkserver.Drop(tc.lost)
			done := c.writer.Begin(tc.script)

			lost()
			c.chunkserver.Heal()
			done()
			require.Equal(t, tc.want, c.other.Run("cat f"))
		})
	}
}

// The master has aborted the truncate, so the file is intact, and a snapshot must capture it intact.
func TestInterruptedFailedTruncateLeavesChunkIntact(t *testing.T) {
	c := newWriteCluster(t, true)
	writtenChunk(c)

	lost := c.chunkserver.Drop(packetTruncate)
	refused := c.writer.Expect(packetTruncateFile + 1)
	done := c.writer.Begin("truncate -s 2 f")

	lost()
	release := c.chunkserver.Hold()
	c.chunkserver.Heal()
	refused()
	c.Tool("mfsmakesnapshot", c.other.Dir+"/f", c.other.Dir+"/snapshot")
	release()
	done()
	require.Equal(t, "old", c.other.Run("cat snapshot"))
}

// The master and all chunkservers of a chunk lose power. The chunkservers then register, more than once, before they
// can execute any operation.
func TestInterruptedWriteWaitsForChunkserverDiskScan(t *testing.T) {
	exhaustive(t)
	t.Parallel()

	for _, tc := range chunkCommands {
		t.Run(tc.name, func(t *testing.T) {
			c := newWriteCluster(t, true)
			tc.before(c)

			lost := c.chunkserver.Drop(tc.lost)
			done := c.writer.Begin(tc.script)

			lost()
			c.master.Kill()
			c.chunkserver.Kill()

			read := c.slowDisk()

			c.startMaster()
			c.chunkserver.Start()

			for range 3 {
				registered := c.chunkserver.Expect(packetRegister)

				c.chunkserver.Heal()
				registered()
				c.chunkserver.Expect(packetLoad)()
			}

			read()
			done()
			require.Equal(t, tc.want, c.other.Run("cat f"))
		})
	}
}

func TestInterruptedLostChunkReturnsENXIO(t *testing.T) {
	exhaustive(t)

	c := newWriteCluster(t, true)
	writtenChunk(c)
	c.chunkserver.Kill()
	c.other.Run("rm " + c.chunkserver.Dir + "/*/chunk_*.mfs")
	c.chunkserver.Start()
	require.Contains(t, c.other.Run("! cat f"), "No such device or address")
}

func TestInterruptedFullDiskReturnsENOSPC(t *testing.T) {
	exhaustive(t)

	c := newWriteCluster(t, true)
	c.chunkserver.Kill()

	// A chunkserver leaves 256 MiB free.
	require.NoError(t, syscall.Mount("tmpfs", c.chunkserver.Dir, "tmpfs", 0, "size=200m"))
	t.Cleanup(func() { _ = syscall.Unmount(c.chunkserver.Dir, syscall.MNT_DETACH) })
	c.chunkserver.Start()
	require.Contains(t, c.writer.Run("! "+writeAt("new", 0)), "No space left on device")
}
