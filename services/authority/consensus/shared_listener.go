package consensus

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// SharedListener keeps Raft's port across restarts of Raft. While Raft is not running, it closes each new connection,
// so that other voters fail at once.
type SharedListener struct {
	listener net.Listener
	current  atomic.Pointer[session]
}

// ShareListener takes ownership of the listener.
func ShareListener(listener net.Listener) *SharedListener {
	l := &SharedListener{listener: listener}

	go l.accept()

	return l
}

func (l *SharedListener) accept() {
	for {
		conn, err := l.listener.Accept()

		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			// Most likely the process is out of file descriptors, which is temporary.
			time.Sleep(100 * time.Millisecond)
		case !l.current.Load().deliver(conn):
			_ = conn.Close()
		}
	}
}

// Session returns a listener that receives the connections until it is closed.
func (l *SharedListener) Session() net.Listener {
	s := &session{addr: l.listener.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
	l.current.Store(s)

	return s
}

// Close releases the port.
func (l *SharedListener) Close() { _ = l.listener.Close() }

type session struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (s *session) deliver(conn net.Conn) bool {
	if s == nil {
		return false
	}

	select {
	case s.conns <- conn:
		return true
	case <-s.closed:
		return false
	}
}

// Accept implements net.Listener.
func (s *session) Accept() (net.Conn, error) {
	select {
	case conn := <-s.conns:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (s *session) Addr() net.Addr { return s.addr }

// Close implements net.Listener.
func (s *session) Close() error {
	s.once.Do(func() { close(s.closed) })

	return nil
}
