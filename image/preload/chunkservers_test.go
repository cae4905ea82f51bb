//go:build packages

package preload_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// More packet types.
const (
	register     = 100
	load         = 103 // sent by a chunkserver every second
	truncateFile = 464
)

// commands are the chunk operations that a chunkserver receives before a write.
var commands = []struct {
	name         string
	before       func(*cluster)
	script, want string
	lost         uint32
}{
	{"create", nothing, write("new", 0), "new", create},
	{"set version", inherited, write("new", 3), "oldnew", setVersion},
	{"duplicate", shared, write("new", 3), "oldnew", duplicate},
	{"truncate", written, "truncate -s 2 f", "ol", truncate},
}

// Unmodified MooseFS fails the write with ENOSPC.
func TestWriteResumesAfterChunkserverReconnects(t *testing.T) {
	for _, tc := range commands {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, true)
			tc.before(c)

			lost := c.chunkserver.drop(t, tc.lost)
			done := c.begin(c.writer, tc.script)

			lost()
			c.chunkserver.heal()
			done()
			require.Equal(t, tc.want, c.run(c.other, "cat f"))
		})
	}
}

// The master has aborted the truncate, so the file is intact, and a snapshot must capture it intact.
func TestFailedTruncateLeavesChunkIntact(t *testing.T) {
	c := newCluster(t, true)
	written(c)

	lost := c.chunkserver.drop(t, truncate)
	refused := c.writer.expect(t, truncateFile+1)
	done := c.begin(c.writer, "truncate -s 2 f")

	lost()
	c.chunkserver.dialGate.Lock()
	c.chunkserver.heal()
	refused()
	c.tool("mfsmakesnapshot", c.other.dir+"/f", c.other.dir+"/snapshot")
	c.chunkserver.dialGate.Unlock()
	done()
	require.Equal(t, "old", c.run(c.other, "cat snapshot"))
}

// The master and all chunkservers of a chunk lose power. The chunkservers then register, more than once, before they
// can execute any operation.
func TestWriteWaitsForChunkserverDiskScan(t *testing.T) {
	for _, tc := range commands {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, true)
			tc.before(c)

			lost := c.chunkserver.drop(t, tc.lost)
			done := c.begin(c.writer, tc.script)

			lost()
			c.stopMaster(syscall.SIGKILL)
			c.killChunkserver()

			read := c.slowDisk()

			c.startMaster()
			c.startChunkserver()

			for range 3 {
				registered := c.chunkserver.expect(t, register)

				c.chunkserver.heal()
				registered()
				c.chunkserver.expect(t, load)()
			}

			read()
			done()
			require.Equal(t, tc.want, c.run(c.other, "cat f"))
		})
	}
}

func TestLostChunkReturnsENXIO(t *testing.T) {
	c := newCluster(t, true)
	written(c)
	c.killChunkserver()
	c.run(c.chunkserver, "rm */chunk_*.mfs")
	c.startChunkserver()
	require.Contains(t, c.run(c.other, "! cat f"), "No such device or address")
}

func TestFullDiskReturnsENOSPC(t *testing.T) {
	c := newCluster(t, true)
	c.killChunkserver()

	// A chunkserver leaves 256 MiB free.
	require.NoError(t, syscall.Mount("tmpfs", c.chunkserver.dir, "tmpfs", 0, "size=200m"))
	t.Cleanup(func() { _ = syscall.Unmount(c.chunkserver.dir, syscall.MNT_DETACH) })
	c.startChunkserver()
	require.Contains(t, c.run(c.writer, "! "+write("new", 0)), "No space left on device")
}
