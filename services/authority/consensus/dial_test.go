package consensus

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"antler/services/timing"
)

func TestDialDoesNotRestartHandshake(t *testing.T) {
	n2 := newStalledServer(t)
	own, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	s := newStream(Config{
		Listener: own, Dial: n2.dial, ClientTLS: &tls.Config{MinVersion: tls.VersionTLS13},
		Self:   Peer{Name: "n1", Address: own.Addr().String()},
		Timing: timing.Default(),
		Voters: []Peer{{Name: "n2", Address: n2.address}},
	})

	for range 3 {
		_, err = s.Dial(raft.ServerAddress(n2.address), shortTimeout)
		require.ErrorContains(t, err, "no connection within")
	}

	<-n2.called
	require.EqualValues(t, 1, n2.dialed.Load())

	// A shutdown does not wait for an unresponsive voter either.
	s.stopDialing()

	_, err = s.Dial(raft.ServerAddress(n2.address), time.Hour)
	require.ErrorIs(t, err, net.ErrClosed)
	require.NoError(t, s.Close())
}

// stalledServer accepts TCP connections, but never completes a TLS handshake.
type stalledServer struct {
	address string
	dialed  atomic.Int32
	// called receives a value for each dial.
	called chan struct{}
}

func newStalledServer(t *testing.T) *stalledServer {
	t.Helper()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	return &stalledServer{address: listener.Addr().String(), called: make(chan struct{}, 10)}
}

func (b *stalledServer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	b.dialed.Add(1)
	b.called <- struct{}{}

	return (&net.Dialer{}).DialContext(ctx, network, address)
}

// shortTimeout expires before a handshake with a stalledServer completes.
const shortTimeout = 20 * time.Millisecond
