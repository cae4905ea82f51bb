package consensus

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.uber.org/zap/zaptest"

	"antler/services/timing"
)

// Without the check, bbolt would panic in a goroutine of its own at every start of antlerd.
func TestOpenStoreDetectsCorruptFreelist(t *testing.T) {
	dir, logger := t.TempDir(), NewLogger(zaptest.NewLogger(t))

	s, err := OpenStore(dir, logger)
	require.NoError(t, err)

	for i := range uint64(9) {
		require.NoError(t, s.Log.StoreLog(&raft.Log{Index: i + 1, Term: 1, Type: raft.LogNoop}))
	}

	require.NoError(t, s.Close())

	path := filepath.Join(dir, LogFile)
	raw, err := os.ReadFile(path)
	require.NoError(t, err)

	const page = 4096

	copy(raw[page*freeList(raw, page):], make([]byte, page))
	require.NoError(t, os.WriteFile(path, raw, 0o600))

	_, err = OpenStore(dir, logger)
	require.ErrorContains(t, err, "the store is corrupt: invalid freelist page")
}

func TestOpenStoreReleasesCorruptLog(t *testing.T) {
	for name, kind := range map[string]raft.LogType{"error": raft.LogCommand, "panic": raft.LogConfiguration} {
		dir, logger := t.TempDir(), NewLogger(zaptest.NewLogger(t))

		s, err := OpenStore(dir, logger)
		require.NoError(t, err)
		require.NoError(t, s.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: kind, Data: []byte("\xc1corrupt")}))
		require.NoError(t, s.Close())

		_, err = OpenStore(dir, logger)
		require.Error(t, err, name)

		// A handle that is still open holds a shared lock.
		db, err := bbolt.Open(filepath.Join(dir, LogFile), 0o600, &bbolt.Options{Timeout: time.Nanosecond})
		require.NoError(t, err, name)
		require.NoError(t, db.Close())
	}
}

// freeList returns the page number of the freelist, from the newer of bbolt's two meta pages (internal/common/meta.go
// in bbolt).
func freeList(raw []byte, page int) uint64 {
	const header, list, transaction = 16, 32, 48

	first, second := raw[header:], raw[page+header:]
	newer := first

	if binary.NativeEndian.Uint64(second[transaction:]) > binary.NativeEndian.Uint64(first[transaction:]) {
		newer = second
	}

	return binary.NativeEndian.Uint64(newer[list:])
}

// Raft must not start without a snapshot that exists but is unreadable.
func TestStartFailsOnCorruptSnapshot(t *testing.T) {
	for name, damage := range map[string]func(raw []byte) []byte{
		"a flipped bit": func(raw []byte) []byte {
			raw[len(raw)/2] ^= 1

			return raw
		},
		"truncated": func(raw []byte) []byte { return raw[:len(raw)/2] },
		"emptied":   func([]byte) []byte { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, runSoleVoter(t, dir, func(n *Node) { require.NoError(t, n.Raft.Snapshot().Error()) }))

			states, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
			require.NoError(t, err)
			require.Len(t, states, 1)

			raw, err := os.ReadFile(states[0])
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(states[0], damage(bytes.Clone(raw)), 0o600))

			err = runSoleVoter(t, dir, func(*Node) {})
			require.ErrorContains(t, err, "snapshots")
			require.ErrorContains(t, err, ReplaceAdvice)

			// The corruption was the only cause.
			require.NoError(t, os.WriteFile(states[0], raw, 0o600))
			require.NoError(t, runSoleVoter(t, dir, func(*Node) {}))
		})
	}
}

// runSoleVoter starts a sole voter on the store in dir, calls do once it is the leader, and shuts it down.
func runSoleVoter(t *testing.T, dir string, do func(*Node)) error {
	t.Helper()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	self := Peer{Name: "n1", Address: listener.Addr().String()}
	parts := Config{
		Self: self, Voters: []Peer{self}, Dir: dir, Timing: timing.Default(), Listener: listener,
		ServerTLS: &tls.Config{MinVersion: tls.VersionTLS13}, ClientTLS: &tls.Config{MinVersion: tls.VersionTLS13},
		Logger: zaptest.NewLogger(t), OnChange: func() {},
	}

	s, err := OpenStore(dir, NewLogger(parts.Logger))
	require.NoError(t, err)

	if last, _ := s.Log.LastIndex(); last == 0 {
		require.NoError(t, parts.Bootstrap(s))
	}

	n, err := parts.Start(s)
	if err != nil {
		return errors.Join(err, s.Close())
	}

	select {
	case <-n.Raft.LeaderCh():
	case <-time.After(30 * time.Second):
		require.Fail(t, "the sole voter did not become the leader")
	}

	require.NoError(t, n.Raft.Barrier(0).Error())
	do(n)

	return n.Shutdown()
}
