package consensus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// When the leader fails, a surviving voter must request votes immediately. On a small machine a TLS handshake takes
// longer than the rest of an election, so the stream keeps a spare connection to each voter. That includes this node,
// which sends TimeoutNow to itself to campaign (campaign.go in package authority).

// idleConn is an established connection that is not in use yet.
type idleConn struct {
	net.Conn
	// readDone is closed when the monitoring read has returned, with err as its result.
	readDone chan struct{}
	err      error
}

// newIdleConn monitors the connection with a read. The server sends nothing before a request, so any result of the
// read means that the connection is dead.
func newIdleConn(conn net.Conn) *idleConn {
	r := &idleConn{Conn: conn, readDone: make(chan struct{})}

	go func() {
		defer close(r.readDone)

		_, r.err = conn.Read(make([]byte, 1))
	}()

	return r
}

// take stops the monitoring, and reports whether the connection is usable.
func (r *idleConn) take() bool {
	err := r.SetReadDeadline(time.Unix(1, 0))
	<-r.readDone

	if err != nil || !errors.Is(r.err, os.ErrDeadlineExceeded) {
		_ = r.Close()

		return false
	}

	return r.SetReadDeadline(time.Time{}) == nil
}

// redialInterval is the delay before a retry, after a voter was unreachable or closed the connection.
const redialInterval = 500 * time.Millisecond

// spare supplies connections to one voter, one at a time.
type spare struct {
	ready chan *idleConn
	// lastErr is the error of the last connection attempt, or nil if it succeeded.
	lastErr atomic.Pointer[error]
}

func newSpare() *spare { return &spare{ready: make(chan *idleConn)} }

// maintainSpare keeps a spare connection to the voter until ctx is done.
func (s *stream) maintainSpare(ctx context.Context, address raft.ServerAddress) {
	for ctx.Err() == nil {
		conn, err := s.connect(ctx, address)
		s.spare[address].recordAttempt(err)

		if err == nil && s.offer(ctx, address, conn) {
			continue
		}

		select {
		case <-ctx.Done():
		case <-time.After(redialInterval):
		}
	}
}

func (p *spare) recordAttempt(err error) {
	if err == nil {
		p.lastErr.Store(nil)
	} else {
		p.lastErr.Store(&err)
	}
}

// timeoutCause returns the reason why no connection is available yet.
func (p *spare) timeoutCause() error {
	if err := p.lastErr.Load(); err != nil {
		return *err
	}

	return os.ErrDeadlineExceeded
}

// offer blocks until Dial takes the connection. It returns false if the connection dies or ctx is done first.
func (s *stream) offer(ctx context.Context, address raft.ServerAddress, conn net.Conn) bool {
	ready := newIdleConn(conn)

	select {
	case s.spare[address].ready <- ready:
		return true
	case <-ready.readDone:
	case <-ctx.Done():
	}

	_ = conn.Close()

	return false
}

// dialFormerVoter dials a node that is no longer a voter in the configuration file, but is still in Raft's
// configuration.
func (s *stream) dialFormerVoter(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.names[address] == "" {
		return nil, fmt.Errorf("dial Raft address %s: no configured node has this address", address)
	}

	ctx, cancel := context.WithTimeout(s.dialing, timeout)
	defer cancel()

	return s.connect(ctx, address)
}

// Dial implements raft.StreamLayer. It waits for a connection from maintainSpare. A timeout does not abort the
// handshake in progress, because restarting a slow handshake would add to the load of a busy machine.
func (s *stream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	spare, isVoter := s.spare[address]
	if !isVoter {
		return s.dialFormerVoter(address, timeout)
	}

	deadline := time.NewTimer(timeout)
	defer deadline.Stop()

	for {
		select {
		case ready := <-spare.ready:
			if ready.take() {
				return ready.Conn, nil
			}
		case <-s.dialing.Done():
			return nil, net.ErrClosed
		case <-deadline.C:
			return nil, fmt.Errorf("no connection within %s: %w", timeout, spare.timeoutCause())
		}
	}
}
