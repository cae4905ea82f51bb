package consensus

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Raft serves each connection in a goroutine that it does not wait for, and writes to the store there. Closing the
// store meanwhile would make antlerd panic.
func TestCloseWaitsForAcceptedConnections(t *testing.T) {
	streamCtx, stop := context.WithCancel(t.Context())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	s := &stream{Listener: listener, ready: make(chan net.Conn), stop: stop, done: streamCtx.Done(), close: sync.OnceValue(listener.Close)}

	ours, theirs := net.Pipe()
	defer theirs.Close()

	conn := s.track(streamCtx, tls.Server(ours, &tls.Config{}))
	served := false

	go func() {
		_, err := conn.Read(make([]byte, 1)) // blocks until Close closes the connection
		served = errors.Is(err, io.EOF)      // stands for a write to the store
		_ = conn.Close()
	}()

	require.NoError(t, s.Close())
	require.True(t, served)
	require.NoError(t, conn.Close(), "Close is idempotent")
}
