//go:build packages

package suite

import (
	"flag"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
	"antler/services/mfs/files"
)

var allInterrupted = flag.Bool("interrupted", false, "run every case of the TestInterrupted tests")

// exhaustive leaves a test to "make test-interrupted".
func exhaustive(t *testing.T) {
	t.Helper()

	if !*allInterrupted {
		t.Skip(`part of "make test-interrupted"`)
	}
}

// noStartupWait is antlerd's setting.
const noStartupWait = "ANTLER_STARTUP_WAIT=0"

// writeCluster is a master, a chunkserver and two clients. They reach the master through links that can drop packets.
type writeCluster struct {
	*testcluster.Cluster

	t             *testing.T
	master        *testcluster.Process
	chunkserver   linkedProcess
	writer, other linkedMount
}

type linkedProcess struct {
	*testcluster.Process
	*testcluster.Link
}

type linkedMount struct {
	testcluster.Mount
	*testcluster.Link
}

func newWriteCluster(t *testing.T, journal bool) *writeCluster {
	t.Helper()
	t.Parallel()

	return startWriteCluster(t, testcluster.New(t), journal)
}

func startWriteCluster(t *testing.T, cluster *testcluster.Cluster, journal bool, env ...string) *writeCluster {
	t.Helper()

	c := &writeCluster{Cluster: cluster, t: t}
	if journal {
		require.NoError(t, files.MakeJournal(c.Data))
	}

	c.master = c.Master(testcluster.Options{Config: []string{noStartupWait}, Env: env})
	c.AwaitMaster()
	c.chunkserver.Link = c.Link(testcluster.ChunkserverPort)
	c.chunkserver.Process = c.Chunkserver(testcluster.Options{MasterPort: c.chunkserver.Port})

	for _, client := range []*linkedMount{&c.writer, &c.other} {
		client.Link = c.Link(testcluster.ClientPort)
		client.Mount = c.Mount(testcluster.Options{MasterPort: client.Port})
	}

	c.AwaitChunkservers(1)

	return c
}

// startMaster starts the master again, as antlerd does.
func (c *writeCluster) startMaster() {
	require.NoError(c.t, files.ReplayJournal(c.Data))
	c.master.Start()
}

// slowDisk blocks the next chunkserver's disk scan by making its chunk list a FIFO.
func (c *writeCluster) slowDisk() (read func()) {
	list := filepath.Join(c.chunkserver.Dir, ".chunkdb")
	require.NoError(c.t, syscall.Mkfifo(list, 0o600))

	return func() { require.NoError(c.t, os.WriteFile(list, nil, 0o600)) }
}
