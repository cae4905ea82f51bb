package replication

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"go.uber.org/zap"

	"antler/services/replication/drbd"
	"antler/services/replication/handler"
)

// HandlerServer answers DRBD's fence-peer handler, which the kernel runs as a separate process (package handler). The
// protocol is one request line and one response line on a unix socket:
//
//	fence-peer meta ipv4 10.0.0.2
//	4
//
// A connection that closes without a response means that antlerd is exiting. The handler then retries until the next
// antlerd answers.
type HandlerServer struct {
	// Socket is handler.Socket, except in tests.
	Socket string
	Fencer Fencer
	// Peer returns the name of the node that has the address.
	Peer func(netip.Addr) (string, bool)
	// OnlyPeer returns the other node with a replica, or "" if it is unknown.
	OnlyPeer func() string
	// DRBD controls the resource that calls the handler.
	DRBD   drbd.Driver
	Logger *zap.Logger

	mu sync.Mutex
	// calls has the cancel function of each request in progress.
	calls    map[net.Conn]context.CancelCauseFunc
	refusing bool
	// secondary is true if the replica is secondary. A request then belongs to a promotion, and DRBD makes no other
	// state change until it has the answer. Otherwise the request is about suspended I/O.
	secondary bool
}

// Fencing implements Handler.
func (s *HandlerServer) Fencing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	return len(s.calls) > 0
}

// errRefusing is the cause of a refusal that comes from this node, not from the quorum.
var errRefusing = errors.New("this node is leaving the primary role")

// SetRefusing implements Handler.
func (s *HandlerServer) SetRefusing(refuse bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.refusing = refuse

	if refuse {
		for _, cancel := range s.calls {
			cancel(errRefusing)
		}
	}
}

// SetSecondary implements Handler.
func (s *HandlerServer) SetSecondary(secondary bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.secondary = secondary
}

func (s *HandlerServer) isSecondary() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.secondary
}

// addCall registers a request. It cancels the request at once if the server is refusing.
func (s *HandlerServer) addCall(conn net.Conn, cancel context.CancelCauseFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.calls == nil {
		s.calls = map[net.Conn]context.CancelCauseFunc{}
	}

	s.calls[conn] = cancel

	if s.refusing {
		cancel(errRefusing)
	}
}

// removeCall unregisters a finished request.
func (s *HandlerServer) removeCall(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()

	delete(s.calls, conn)
}

// Run answers requests until ctx is done.
func (s *HandlerServer) Run(ctx context.Context) error {
	listener, err := s.listen(ctx)
	if err != nil {
		return fmt.Errorf("listen for DRBD's fence-peer handler on %s: %w", s.Socket, err)
	}

	stop := context.AfterFunc(ctx, func() { listener.Close() })
	defer stop()

	var calls sync.WaitGroup
	defer calls.Wait()

	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}

		if err != nil {
			return fmt.Errorf("accept DRBD's fence-peer handler on %s: %w", s.Socket, err)
		}

		calls.Go(func() { s.serve(ctx, conn) })
	}
}

func (s *HandlerServer) listen(ctx context.Context) (net.Listener, error) {
	err := os.MkdirAll(filepath.Dir(s.Socket), 0o755)
	if err != nil {
		return nil, err
	}

	// Remove the stale socket of a previous antlerd.
	err = os.Remove(s.Socket)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	listener, err := new(net.ListenConfig).Listen(ctx, "unix", s.Socket)
	if err != nil {
		return nil, err
	}

	err = os.Chmod(s.Socket, 0o600)
	if err != nil {
		listener.Close()

		return nil, err
	}

	return listener, nil
}

func (s *HandlerServer) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()

	// On shutdown, close the connection without an answer.
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	line, err := bufio.NewReader(io.LimitReader(conn, 512)).ReadString('\n')
	if err != nil {
		return
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	s.addCall(conn, cancel)
	defer s.removeCall(conn)

	// The handler sends nothing more, so the read returns when the handler exits. Cancel the request then.
	go func() {
		_, _ = conn.Read(make([]byte, 1))
		cancel(nil)
	}()

	if ctx.Err() == nil {
		err = s.answer(ctx, line)
	}

	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errRefusing):
		err = cause
	case cause != nil:
		return
	}

	if err != nil {
		s.Logger.Warn("peer was not outdated; I/O stays suspended", zap.Error(err))
		fmt.Fprintf(conn, "%d %s\n", handler.Refused, strings.Join(strings.Fields(err.Error()), " "))

		return
	}

	fmt.Fprintf(conn, "%d\n", handler.Outdated)
}

// answer returns nil only when the quorum has recorded that the peer is outdated.
func (s *HandlerServer) answer(ctx context.Context, line string) error {
	peer, err := s.parseRequest(line)
	if err != nil {
		return fmt.Errorf("answer DRBD's fence-peer handler: %w", err)
	}

	s.Logger.Info("DRBD lost its peer: asking the quorum to outdate it", zap.String("peer", peer))

	outdate := func(ctx context.Context) error { return s.Fencer.Outdate(ctx, peer) }

	if s.isSecondary() {
		return outdate(ctx)
	}

	_, err = s.DRBD.FencePeerAndResume(ctx, outdate)

	return err
}

// parseRequest returns the name of the peer to fence. Without a connection, as in a promotion while the peer is down,
// DRBD passes no address; the request then refers to the only peer.
func (s *HandlerServer) parseRequest(line string) (string, error) {
	words := strings.Fields(line)
	if len(words) < 2 || words[0] != handler.FencePeer || words[1] != drbd.ResourceName {
		return "", fmt.Errorf("unknown request %q", strings.TrimSpace(line))
	}

	if only := s.OnlyPeer(); len(words) == 2 && only != "" {
		return only, nil
	}

	if len(words) != 4 {
		return "", fmt.Errorf("request %q names no peer", strings.TrimSpace(line))
	}

	address, err := netip.ParseAddr(words[3])
	if err != nil {
		return "", err
	}

	peer, found := s.Peer(address.Unmap())
	if !found {
		return "", fmt.Errorf("no cluster node has the address %s: check that all nodes have the same configuration", address)
	}

	return peer, nil
}
