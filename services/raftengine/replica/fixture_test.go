package replica_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
	"antler/services/mfs/files"
	"antler/services/raftengine/replica"
)

// node is a replica under a real Raft, on an in-memory network.
type node struct {
	*replica.Replica

	t         *testing.T
	name, dir string
	store     consensus.Store
	raft      *raft.Raft
	transport *raft.InmemTransport
	// next is the last change that this node has proposed.
	next fsm.Change
}

func newNode(t *testing.T, name string) *node { return &node{t: t, name: name, dir: t.TempDir()} }

func (n *node) open() (err error) {
	n.Replica, n.store, err = replica.Open(replica.Options{Dir: n.dir, Incarnation: "X", Owner: -1, Logger: hclog.NewNullLogger()})

	return err
}

func (n *node) config() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.TrailingLogs, c.SnapshotInterval = raft.ServerID(n.name), hclog.NewNullLogger(), 0, time.Hour
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 20*time.Millisecond, 20*time.Millisecond, 20*time.Millisecond

	return c
}

func (n *node) start() {
	require.NoError(n.t, n.open())

	_, n.transport = raft.NewInmemTransportWithTimeout(raft.ServerAddress(n.name), 2*time.Second)

	var err error

	n.raft, err = raft.NewRaft(n.config(), consensus.NewStateMachine(func() {}).WithChangelog(n.Replica), n.store.Log, n.store.Log, n.store.Snapshots, n.transport)
	require.NoError(n.t, err)
	n.t.Cleanup(n.stop)
}

func (n *node) stop() {
	if n.raft != nil {
		require.NoError(n.t, n.raft.Shutdown().Error())
		require.NoError(n.t, n.store.Close())

		n.raft = nil
	}
}

// lead waits until the node, which is the only voter, has applied its log.
func (n *node) lead() {
	require.Eventually(n.t, func() bool { return n.raft.Barrier(0).Error() == nil }, time.Minute, 5*time.Millisecond)
}

// serving returns a sole voter that has installed the empty metadata and started a run.
func serving(t *testing.T) *node {
	n := newNode(t, "a")
	n.start()
	require.NoError(t, n.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}).Error())
	n.lead()

	n.command(fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"a"}})
	n.command(fsm.Command{Kind: fsm.KindGrant, Epoch: 1, Node: "a", Term: n.raft.CurrentTerm()})
	n.install(1, 1, []byte(files.Empty))

	return n
}

func (n *node) install(epoch, version uint64, image []byte) {
	n.next = fsm.Change{Epoch: epoch, Run: 1, Version: version}
	n.change(fsm.OpInstallBegin, nil)
	n.change(fsm.OpInstallData, image)
	n.change(fsm.OpInstallEnd, nil)
	n.command(fsm.Command{Kind: fsm.KindFormatted, Epoch: epoch, Node: "a"})

	n.next.Run, n.next.Seq = 2, 0
	n.change(fsm.OpOpen, nil)
}

func (n *node) apply(raw []byte) {
	future := n.raft.Apply(raw, 0)
	require.NoError(n.t, future.Error())
	require.NoError(n.t, future.Response().(consensus.Result).Err)
}

func (n *node) command(c fsm.Command) {
	raw, err := c.Encode()
	require.NoError(n.t, err)
	n.apply(raw)
}

func (n *node) change(op fsm.Op, data []byte) {
	n.next.Op, n.next.Data = op, data
	n.apply(n.next.Encode())
	n.next.Seq++
}

// lines returns the changes from version from up to, but not including, to.
func lines(from, to uint64) string {
	var b strings.Builder
	for version := from; version < to; version++ {
		fmt.Fprintf(&b, "%d: 1700000000|IDLE()\n", version)
	}

	return b.String()
}

// appendUpTo commits changes until the next version is to.
func (n *node) appendUpTo(to uint64) {
	n.change(fsm.OpAppend, []byte(lines(n.next.Version, to)))
	n.next.Version = to
}

// image returns a file with the header and the end of a metadata image.
func image(version uint64) []byte {
	header := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte("MFSM 2.0"), version), 42)

	return append(append(header, strings.Repeat("x", 200_000)...), "[MFS EOF MARKER]"...)
}

// save replaces the image in the data directory, as mfsmaster does.
func (n *node) save(version uint64) {
	require.NoError(n.t, os.WriteFile(n.data("metadata.mfs.back.tmp"), image(version), 0o600))
	require.NoError(n.t, os.Rename(n.data("metadata.mfs.back.tmp"), n.data("metadata.mfs.back")))
}

func (n *node) data(name string) string { return filepath.Join(n.dir, replica.DataDir, name) }

func (n *node) glob(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(n.dir, pattern))
	require.NoError(n.t, err)

	return paths
}

// stored returns what a stock mfsmaster would load from the data directory.
func (n *node) stored() files.Stored {
	stored, err := files.ReadStored(n.data(""), true)
	require.NoError(n.t, err)

	return stored
}

// read returns what a follower would be fed.
func (n *node) read() (image []byte, changelog string) {
	require.NoError(n.t, n.Flush())

	from, cursor, err := n.Read()
	require.NoError(n.t, err)

	defer from.Close()

	image, err = io.ReadAll(from)
	require.NoError(n.t, err)

	return image, advance(n.t, cursor)
}

func advance(t *testing.T, cursor *replica.Cursor) string {
	var b strings.Builder

	_, err := cursor.Advance(func(lines []byte) error {
		require.True(t, len(lines) == 0 || lines[len(lines)-1] == '\n')
		b.Write(lines)

		return nil
	})
	require.NoError(t, err)

	return b.String()
}

func overwrite(t *testing.T, path string, offset int64, data string) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)

	defer file.Close()

	_, err = file.WriteAt([]byte(data), offset)
	require.NoError(t, err)
}
