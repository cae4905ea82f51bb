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

// window is the flow control window of a connection, in bytes: gRPC's own first one. What
// nodes tell each other is a hundredth of it.
const window = 64 << 10

// peers are the connections to the other nodes' PeerService.
type peers struct {
	tls     *tls.Config
	dial    consensus.DialFunc
	timing  timing.Timing
	members map[string]string // address by name

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn
	// asked are the calls under way that are of use only to the leader.
	asked map[*asked]struct{}
}

type asked struct {
	name string
	end  context.CancelFunc
}

func newPeers(c Config) *peers {
	p := &peers{
		tls: c.ClientTLS, dial: c.Dial, timing: c.Timing,
		members: map[string]string{}, conns: map[string]*grpc.ClientConn{}, asked: map[*asked]struct{}{},
	}

	for _, m := range c.Members {
		p.members[m.Name] = m.Address
	}

	return p
}

// call is a call's connection, as it was when the call began.
type call struct {
	antlerv1.PeerServiceClient

	peers *peers
	name  string
	conn  *grpc.ClientConn
	// ready: the connection was made.
	ready bool
}

// call the node. It connects on the first call.
func (p *peers) call(name string) (*call, error) {
	conn, err := p.kept(name)
	if err != nil {
		return nil, err
	}

	return &call{antlerv1.NewPeerServiceClient(conn), p, name, conn, conn.GetState() == connectivity.Ready}, nil
}

// greet the nodes: a first call to one of them finds a connection, or one in the making.
func (p *peers) greet(members []Member) {
	for _, m := range members {
		if conn, err := p.kept(m.Name); err == nil { // a call will say why not
			conn.Connect()
		}
	}
}

// kept returns the connection to a node.
func (p *peers) kept(name string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	conn, known := p.conns[name]
	if known {
		return conn, nil
	}

	conn, err := p.connection(name)
	if err == nil {
		p.conns[name] = conn
	}

	return conn, err
}

func (p *peers) connection(name string) (*grpc.ClientConn, error) {
	address, ok := p.members[name]
	if !ok {
		return nil, fmt.Errorf("call %s: it isn't a member in this node's configuration", name)
	}

	config := p.tls.Clone()
	config.ServerName = name

	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return p.dial.WithTimeout(ctx, p.timing.ConnectTimeout, address)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			// A node that comes back is called again within a second.
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: p.timing.HandshakeTimeout,
		}),
		// A window of a fixed size: to find one, gRPC pings the other side with nearly
		// each answer.
		grpc.WithStaticStreamWindowSize(window),
		grpc.WithStaticConnWindowSize(window),
		// A machine whose power was cut is noticed also where no call says so: one that
		// is called again only when it leads must not be called over what is left.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true}))
	if err != nil {
		return nil, fmt.Errorf("call %s at %s: %w", name, address, err)
	}

	return conn, nil
}

// failed gives up a connection on which the call was not answered. Without it TCP
// would try for minutes to reach a machine whose power was cut. One that was still
// being made goes on: with each new one a busy machine would be busier.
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

// untilAnotherLeads is for a call to the node that is of use only to the leader.
func (p *peers) untilAnotherLeads(ctx context.Context, name string, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, end := context.WithTimeout(ctx, limit)
	c := &asked{name, end}

	p.mu.Lock()
	defer p.mu.Unlock()

	p.asked[c] = struct{}{}

	return ctx, func() {
		end()
		p.mu.Lock()
		defer p.mu.Unlock()

		delete(p.asked, c)
	}
}

// leads ends the calls to others than the leader, "" if there is none.
func (p *peers) leads(leader string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for c := range p.asked {
		if c.name != leader {
			c.end()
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

	_ = errors.Join(errs...) // closing a connection fails only if it is closed
}
