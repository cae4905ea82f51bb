package authority

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/timing"
)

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

// Each restarted handshake would add to a busy node's load.
func TestCallsDoNotRestartHandshake(t *testing.T) {
	n2 := newStalledServer(t)
	p := newPeers(Config{
		ClientTLS: &tls.Config{MinVersion: tls.VersionTLS13}, Dial: n2.dial, Timing: timing.Default(), Members: []Member{{Name: "n2", Address: n2.address}},
	})

	for range 3 {
		n2, err := p.call("n2")
		require.NoError(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), shortTimeout)
		_, err = n2.Hello(ctx, &antlerv1.HelloRequest{})

		cancel()
		require.Error(t, err)
		n2.failed(err)
	}

	<-n2.called
	require.EqualValues(t, 1, n2.dialed.Load())
	require.NoError(t, p.conns["n2"].Close())
}

// A node that has lost power neither answers nor closes the connection.
func TestConnectionIsDroppedAfterTimeout(t *testing.T) {
	late, refused := status.Error(codes.DeadlineExceeded, "no answer"), status.Error(codes.Unavailable, "this node is not the leader")

	for name, tc := range map[string]struct {
		ready bool
		err   error
		kept  bool
	}{
		"timeout":                     {true, late, false},
		"timeout while connecting":    {false, late, true},
		"error response":              {true, refused, true},
		"canceled by a leader change": {true, status.Error(codes.Canceled, ""), true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeers(Config{ClientTLS: &tls.Config{MinVersion: tls.VersionTLS13}, Members: []Member{{Name: "n2", Address: "127.0.0.1:1"}}})

			c, err := p.call("n2")
			require.NoError(t, err)

			c.ready = tc.ready
			c.failed(tc.err)
			require.Equal(t, tc.kept, p.conns["n2"] == c.conn)

			// A late failure of the previous connection must not drop the next one.
			next, err := p.call("n2")
			require.NoError(t, err)

			c.ready = c.conn != next.conn
			c.failed(late)
			require.Same(t, next.conn, p.conns["n2"])
			require.NoError(t, next.conn.Close())
		})
	}
}

// An antlerd that starts next to a serving master has no time to connect later.
func TestPreconnectDialsBeforeFirstCall(t *testing.T) {
	n2 := newStalledServer(t)
	p := newPeers(Config{
		ClientTLS: &tls.Config{MinVersion: tls.VersionTLS13}, Dial: n2.dial, Timing: timing.Default(), Members: []Member{{Name: "n2", Address: n2.address}},
	})
	defer p.close()

	p.preconnect([]Member{{Name: "n2"}, {Name: "unknown"}})
	<-n2.called

	ctx, cancel := context.WithTimeout(t.Context(), shortTimeout)
	defer cancel()

	call, err := p.call("n2")
	require.NoError(t, err)

	_, err = call.Hello(ctx, &antlerv1.HelloRequest{})
	require.Error(t, err)
	require.EqualValues(t, 1, n2.dialed.Load())
}

// A call that already goes to the new leader is not canceled.
func TestLeaderChangeCancelsCallsToOthers(t *testing.T) {
	p := newPeers(Config{ClientTLS: &tls.Config{MinVersion: tls.VersionTLS13}, Timing: timing.Default()})

	old, endOld := p.leaderContext(t.Context(), "n2", time.Minute)
	right, endRight := p.leaderContext(t.Context(), "n3", time.Minute)

	p.leaderChanged("n3")
	require.ErrorIs(t, old.Err(), context.Canceled)
	require.NoError(t, right.Err())

	p.leaderChanged("")
	require.ErrorIs(t, right.Err(), context.Canceled)

	endOld()
	endRight()
	require.Empty(t, p.leaderCalls)
}
