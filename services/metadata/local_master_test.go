package metadata

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/mfs/protocol"
)

// fakeClient returns canned responses, and counts the calls of Chunkservers.
type fakeClient struct {
	err, listErr error
	list         []protocol.Chunkserver
	connections  int
	counted      int
}

func (l *fakeClient) Info(context.Context) (protocol.Info, error) {
	return protocol.Info{Version: 4<<16 | 57<<8 | 10, MetaVersion: 9, MetadataID: 7, Chunks: 3, TotalSpace: 10, AvailSpace: 4}, l.err
}

func (l *fakeClient) Chunkservers(context.Context) ([]protocol.Chunkserver, error) {
	l.counted++

	return l.list, l.listErr
}

func (l *fakeClient) Connections() int { return l.connections }

func ready(n int) []protocol.Chunkserver {
	// One is disconnected, and one has not reported its capacity yet.
	list := []protocol.Chunkserver{{Total: 5}, {Connected: true}}
	for range n {
		list = append(list, protocol.Chunkserver{Connected: true, Total: 5})
	}

	return list
}

func TestLocalMasterCountsChunkservers(t *testing.T) {
	clock := time.Unix(1000, 0)
	l := &fakeClient{list: ready(2), connections: 1}
	m := &LocalMaster{client: l, now: func() time.Time { return clock }}

	probe := func() Info {
		t.Helper()

		info, err := m.Probe(t.Context())
		require.NoError(t, err)

		return info
	}

	require.Equal(t, Info{Version: "4.57.5", MetaVersion: 9, MetadataID: 7, TotalSpace: 10, FreeSpace: 4, Chunks: 3, Chunkservers: 2}, probe())

	// Chunkservers are counted on every probe during the settling period, and less often afterwards.
	l.list = ready(3)
	clock = clock.Add(settlingPeriod)
	require.Equal(t, 3, probe().Chunkservers)
	require.Equal(t, 2, l.counted)

	clock = clock.Add(time.Second)
	require.Equal(t, 3, probe().Chunkservers)
	require.Equal(t, 2, l.counted)

	// A failed count keeps the previous number.
	clock = clock.Add(2 * countInterval)
	l.listErr = errors.New("no response")
	_, err := m.Probe(t.Context())
	require.Error(t, err)
	require.Equal(t, 3, probe().Chunkservers, "the count is not retried immediately")
	require.Equal(t, 3, l.counted)

	// A new connection may lead to a different master.
	l.listErr, l.connections = nil, 2
	clock = clock.Add(time.Second)
	require.Equal(t, 3, probe().Chunkservers)
	require.Equal(t, 4, l.counted)
}

// A starting master has no chunkservers, so its first response is not delayed by counting them.
func TestLocalMasterSkipsCountOnFirstResponse(t *testing.T) {
	l := &fakeClient{err: syscall.ECONNREFUSED, list: ready(2)}
	m := &LocalMaster{client: l, now: time.Now, chunkservers: 3}

	_, err := m.Probe(t.Context())
	require.ErrorIs(t, err, syscall.ECONNREFUSED)

	l.err, l.connections = nil, 1
	info, err := m.Probe(t.Context())
	require.NoError(t, err)
	require.Zero(t, info.Chunkservers, "the previous master's chunkservers do not count")
	require.Zero(t, l.counted)

	info, err = m.Probe(t.Context())
	require.NoError(t, err)
	require.Equal(t, 2, info.Chunkservers)
}
