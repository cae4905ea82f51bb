package consensus

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"antler/services/timing"
)

// stream is the raft.StreamLayer. It uses mutual TLS, and verifies that the server's certificate names the node that
// was dialed.
type stream struct {
	net.Listener

	dial   DialFunc
	self   raft.ServerAddress // the address advertised to other nodes
	client *tls.Config
	names  map[raft.ServerAddress]string
	timing timing.Timing

	ready chan net.Conn
	// spare has an established connection to each voter. See maintainSpare.
	spare map[raft.ServerAddress]*spare
	// dialing is canceled before Raft stops, because Raft waits for its pending requests to other nodes.
	dialing     context.Context
	stopDialing context.CancelFunc

	stop  context.CancelFunc
	close func() error
	done  <-chan struct{}
	// wg counts the stream's goroutines and the connections that Raft has accepted.
	wg sync.WaitGroup
}

var _ raft.StreamLayer = (*stream)(nil)

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// WithTimeout opens a TCP connection, and fails if the address does not answer within the timeout.
func (d DialFunc) WithTimeout(ctx context.Context, timeout time.Duration, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	return d(ctx, "tcp", address)
}

// newStream returns a stream that accepts connections on the listener until it is closed.
func newStream(c Config) *stream {
	ctx, stop := context.WithCancel(context.Background())
	s := &stream{
		Listener: c.Listener, dial: c.Dial, client: c.ClientTLS,
		self: raft.ServerAddress(c.Self.Address), names: c.names(), timing: c.Timing,
		ready: make(chan net.Conn), spare: map[raft.ServerAddress]*spare{}, stop: stop, done: ctx.Done(),
	}

	s.dialing, s.stopDialing = context.WithCancel(ctx)

	for _, v := range c.Voters {
		// A sole voter never sends a request to itself.
		if v.Name != c.Self.Name || len(c.Voters) > 1 {
			s.spare[raft.ServerAddress(v.Address)] = newSpare()
		}
	}

	// Both Raft and the stream's owner call Close.
	s.close = sync.OnceValue(s.Listener.Close)
	s.wg.Go(func() { s.accept(ctx, c.ServerTLS) })

	for address := range s.spare {
		s.wg.Go(func() { s.maintainSpare(s.dialing, address) })
	}

	return s
}

func (s *stream) accept(ctx context.Context, config *tls.Config) {
	for {
		conn, err := s.Listener.Accept()
		if ctx.Err() != nil {
			if err == nil {
				_ = conn.Close()
			}

			return
		}

		// SharedListener retries temporary errors, so the listener is closed.
		if err != nil {
			return
		}

		s.wg.Go(func() { s.handshake(ctx, tls.Server(conn, config)) })
	}
}

// handshake completes the TLS handshake before Raft gets the connection, because Raft would wait for the first byte
// without a timeout.
func (s *stream) handshake(streamCtx context.Context, conn *tls.Conn) {
	ctx, cancel := context.WithTimeout(streamCtx, s.timing.HandshakeTimeout)
	defer cancel()

	if err := conn.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the dialing node sees the cause and logs it

		return
	}

	accepted := s.track(streamCtx, conn)

	select {
	case s.ready <- accepted:
	case <-s.done:
		_ = accepted.Close()
	}
}

// acceptedConn is a connection on which Raft serves another voter's requests.
type acceptedConn struct {
	net.Conn

	streamErr func() error
	close     func() error
}

// track counts the connection in wg until Raft closes it. Closing the stream closes the underlying connection but does
// not release the count, because Raft may still be writing to the store for a request.
func (s *stream) track(streamCtx context.Context, conn *tls.Conn) acceptedConn {
	s.wg.Add(1)

	stopAutoClose := context.AfterFunc(streamCtx, func() { _ = conn.NetConn().Close() })

	return acceptedConn{conn, streamCtx.Err, sync.OnceValue(func() error {
		defer s.wg.Done()

		stopAutoClose()

		return conn.Close()
	})}
}

// Read implements net.Conn. After the stream is closed it returns io.EOF, so that Raft does not log the shutdown as a
// peer's error.
func (c acceptedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && c.streamErr() != nil {
		err = io.EOF
	}

	return n, err
}

// Close implements net.Conn.
func (c acceptedConn) Close() error { return c.close() }

// Accept implements net.Listener.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case conn := <-s.ready:
		return conn, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener. Raft advertises the result to other nodes, so it is the configured address, never the
// unspecified address that the listener may be bound to.
func (s *stream) Addr() net.Addr { return advertised(s.self) }

// advertised is a configured Raft address as a net.Addr.
type advertised raft.ServerAddress

// Network implements net.Addr.
func (advertised) Network() string { return "tcp" }

// String implements net.Addr.
func (a advertised) String() string { return string(a) }

// Close implements net.Listener. When it returns, no request is being served and the store may be closed.
func (s *stream) Close() error {
	s.stop()
	err := s.close()
	s.wg.Wait()

	return err
}

// connect dials a voter and verifies its certificate.
func (s *stream) connect(ctx context.Context, address raft.ServerAddress) (net.Conn, error) {
	name := s.names[address]
	config := s.client.Clone()
	config.ServerName = name

	plain, err := s.dial.WithTimeout(ctx, s.timing.ConnectTimeout, string(address))
	if err != nil {
		return nil, fmt.Errorf("dial the Raft port of %s at %s: %w", name, address, err)
	}

	ctx, cancel := context.WithTimeout(ctx, s.timing.HandshakeTimeout)
	defer cancel()

	conn := tls.Client(plain, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("dial the Raft port of %s at %s: %w", name, address, err), plain.Close())
	}

	return conn, nil
}
