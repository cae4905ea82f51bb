//go:build packages

package suite

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
)

// TestReconnectChunkserver checks that the chunkserver does not depend on its own timer.
func TestReconnectChunkserver(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{})
	c.Chunkserver(testcluster.Options{Config: []string{"MASTER_RECONNECTION_DELAY=1000000"}})
	mount := c.Mount(testcluster.Options{})
	c.AwaitChunkservers(1)
	mount.Run("echo content > file; sync file")

	master.Kill()
	master.Start()
	c.AwaitChunkservers(1)
	require.Equal(t, "content\n", c.Mount(testcluster.Options{}).Run("cat file"))
}

// TestReconnectMount checks that quick attempts to connect do not use up the retries of a request.
func TestReconnectMount(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{})
	mount := c.Mount(testcluster.Options{})

	master.Kill()
	done := mount.Begin("mkdir dir")
	// Each line stands for 40 attempts, and a request has 30 retries.
	mount.AwaitOutput("can't connect to master")
	master.Start()
	done()
}

// TestReconnectHoldsWrites checks that a new master serves the namespace at once, but writes only once enough
// chunkservers are connected.
func TestReconnectHoldsWrites(t *testing.T) {
	t.Parallel()

	const writeChunk, writeChunkReply = 434, 435

	for name, release := range map[string]struct {
		do     func(t *testing.T, c *testcluster.Cluster, countFile string)
		copies int
	}{
		"second chunkserver connects": {
			func(_ *testing.T, c *testcluster.Cluster, _ string) { c.Chunkserver(testcluster.Options{}) }, 2,
		},
		"count is lowered": {
			func(t *testing.T, _ *testcluster.Cluster, countFile string) {
				require.NoError(t, os.WriteFile(countFile, []byte("1\n"), 0o600))
			}, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			countFile := c.File("2")
			c.Master(testcluster.Options{Build: testcluster.Sanitized, Config: []string{
				"ANTLER_CHUNKSERVER_COUNT_FILE=" + countFile, "ANTLER_CHUNKSERVER_WAIT_MS=600000",
			}})
			c.Chunkserver(testcluster.Options{})

			link := c.Link(testcluster.ClientPort)
			mount := c.Mount(testcluster.Options{Build: testcluster.Stock, MasterPort: link.Port, Config: []string{"mfsioretries=100"}})
			c.AwaitChunkservers(1)

			// The second request repeats one that the master dropped with its connection.
			requested := link.Expect(writeChunk)
			written := mount.Begin("echo content > file; sync file")
			requested()
			requested = link.Expect(writeChunk)
			link.Heal()
			requested()
			mount.Run("mkdir dir")
			require.Zero(t, link.Seen(writeChunkReply))

			release.do(t, c, countFile)
			written()
			require.Equal(t, release.copies, strings.Count(c.Tool("mfsfileinfo", filepath.Join(mount.Dir, "file")), "VALID"))
		})
	}
}

func TestReconnectStopsWaitingForChunkservers(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	c.Master(testcluster.Options{Config: []string{"ANTLER_CHUNKSERVER_COUNT_FILE=" + c.File("2"), "ANTLER_CHUNKSERVER_WAIT_MS=3000"}})
	c.Chunkserver(testcluster.Options{})
	mount := c.Mount(testcluster.Options{})
	c.AwaitChunkservers(1)
	mount.Run("echo content > file; sync file")
}

// TestReconnectCountsSpace writes as an ordinary user, whom the master refuses until it has added up the free space.
func TestReconnectCountsSpace(t *testing.T) {
	t.Parallel()

	const writeChunk = 434

	c := testcluster.New(t)
	c.Master(testcluster.Options{Config: []string{
		"CHANGELOG_SAVE_MODE=0", "ANTLER_CHUNKSERVER_COUNT_FILE=" + c.File("1"), "ANTLER_CHUNKSERVER_WAIT_MS=600000",
	}})

	link := c.Link(testcluster.ClientPort)
	requested := link.Expect(writeChunk)
	written := c.Mount(testcluster.Options{MasterPort: link.Port}).Begin("setpriv --reuid=1000 sh -ec 'echo content > file; sync file'")

	requested()
	c.Chunkserver(testcluster.Options{})
	written()
}
