package authority

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/timing"
)

// windowSize is the flow control window of a connection, in bytes. It is gRPC's initial value, about 100 times the
// size of a message between nodes.
const windowSize = 64 << 10

// peers manages the connections to the PeerService of the other nodes.
type peers struct {
	tls     *tls.Config
	dial    consensus.DialFunc
	timing  timing.Timing
	members map[string]string // address by name

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn
	// leaderCalls are the calls in progress that only the leader can serve.
	leaderCalls map[*leaderCall]struct{}
}

type leaderCall struct {
	name   string
	cancel context.CancelFunc
}

func newPeers(c Config) *peers {
	p := &peers{
		tls: c.ClientTLS, dial: c.Dial, timing: c.Timing,
		members: map[string]string{}, conns: map[string]*grpc.ClientConn{}, leaderCalls: map[*leaderCall]struct{}{},
	}

	for _, m := range c.Members {
		p.members[m.Name] = m.Address
	}

	return p
}

// call is a PeerService client, with the connection and its state at the start of a call.
type call struct {
	antlerv1.PeerServiceClient

	peers *peers
	name  string
	conn  *grpc.ClientConn
	// ready is true if the connection was established.
	ready bool
}

// call returns a client for one call to the node. The first call connects.
func (p *peers) call(name string) (*call, error) {
	conn, err := p.cachedConn(name)
	if err != nil {
		return nil, err
	}

	return &call{antlerv1.NewPeerServiceClient(conn), p, name, conn, conn.GetState() == connectivity.Ready}, nil
}

// preconnect starts connecting to the nodes, so that the first call finds a connection established or in progress.
func (p *peers) preconnect(members []Member) {
	for _, m := range members {
		if conn, err := p.cachedConn(m.Name); err == nil { // a later call reports the error
			conn.Connect()
		}
	}
}

// cachedConn returns the connection to a node, and creates it if needed.
func (p *peers) cachedConn(name string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	conn, known := p.conns[name]
	if known {
		return conn, nil
	}

	conn, err := p.newConn(name)
	if err == nil {
		p.conns[name] = conn
	}

	return conn, err
}

func (p *peers) newConn(name string) (*grpc.ClientConn, error) {
	address, ok := p.members[name]
	if !ok {
		return nil, fmt.Errorf("call %s: it is not a member in this node's configuration", name)
	}

	config := p.tls.Clone()
	config.ServerName = name

	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return p.dial.WithTimeout(ctx, p.timing.ConnectTimeout, address)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			// Reconnect to a returning node within a second.
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: p.timing.HandshakeTimeout,
		}),
		// Use a fixed window. To size it dynamically, gRPC would ping the peer after almost every response.
		grpc.WithStaticStreamWindowSize(windowSize),
		grpc.WithStaticConnWindowSize(windowSize),
		// Detect a node that has lost power even when no call is in progress. A node that is next called when it
		// becomes the leader must not be called over a dead connection.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true}))
	if err != nil {
		return nil, fmt.Errorf("call %s at %s: %w", name, address, err)
	}

	return conn, nil
}

// failed drops the connection if the call timed out on it. TCP would otherwise retransmit for minutes to a node that
// has lost power. A connection that was still being established is kept, because each new handshake adds to a busy
// node's load.
func (c *call) failed(err error) {
	if !c.ready || status.Code(err) != codes.DeadlineExceeded {
		return
	}

	c.peers.mu.Lock()

	current := c.peers.conns[c.name] == c.conn
	if current {
		delete(c.peers.conns, c.name)
	}
	c.peers.mu.Unlock()

	if current {
		_ = c.conn.Close() // already unusable
	}
}

// leaderContext returns the context for a call that only the leader can serve. It is canceled after the timeout, or
// when the leader changes to a node other than name.
func (p *peers) leaderContext(ctx context.Context, name string, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	c := &leaderCall{name, cancel}

	p.mu.Lock()
	defer p.mu.Unlock()

	p.leaderCalls[c] = struct{}{}

	return ctx, func() {
		cancel()
		p.mu.Lock()
		defer p.mu.Unlock()

		delete(p.leaderCalls, c)
	}
}

// leaderChanged cancels the leader calls to every node except the leader, which is "" if there is none.
func (p *peers) leaderChanged(leader string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for c := range p.leaderCalls {
		if c.name != leader {
			c.cancel()
		}
	}
}

func (p *peers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()

	var errs []error
	for name, conn := range p.conns {
		errs = append(errs, conn.Close())
		delete(p.conns, name)
	}

	_ = errors.Join(errs...) // Close fails only if the connection is already closed
}
