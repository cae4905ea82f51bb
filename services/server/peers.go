package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"antler/api/config"
	"antler/api/constants"
)

// peers holds the connections to the other nodes, which are created on first use and kept. It implements
// operations.Peers.
type peers struct {
	cluster config.Cluster
	options []grpc.DialOption
	creds   func(node string) credentials.TransportCredentials

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn
}

func newPeers(cfg *config.Config, options []grpc.DialOption) (*peers, error) {
	pair, pool, err := cfg.PKI.TLSCertificate()
	if err != nil {
		return nil, err
	}

	return &peers{
		cluster: cfg.Cluster,
		options: options,
		creds: func(node string) credentials.TransportCredentials {
			return credentials.NewTLS(&tls.Config{
				MinVersion:   tls.VersionTLS13,
				Certificates: []tls.Certificate{pair},
				RootCAs:      pool,
				// A node is identified by its name, not by its address.
				ServerName: node,
			})
		},
		conns: map[string]*grpc.ClientConn{},
	}, nil
}

func (p *peers) conn(node string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if conn, found := p.conns[node]; found {
		return conn, nil
	}

	member, known := p.cluster.Member(node)
	if !known {
		return nil, fmt.Errorf("connect to %q: not a node of this cluster", node)
	}

	options := append([]grpc.DialOption{
		grpc.WithTransportCredentials(p.creds(node)),
		// Use a static window. To size a dynamic one, gRPC sends a ping with nearly every message, and lease renewals
		// send several messages a second.
		grpc.WithStaticStreamWindowSize(windowSize),
		grpc.WithStaticConnWindowSize(windowSize),
		// A node that has lost power sends nothing: detect that within seconds.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second},
			// A TLS handshake between two small machines that are booting can take seconds.
			MinConnectTimeout: 10 * time.Second,
		}),
		// Time out quickly: a machine that is off does not respond, and may return at any time.
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, "tcp", address)
		}),
	}, p.options...)

	address := netip.AddrPortFrom(member.Address, constants.APIPort).String()

	conn, err := grpc.NewClient("passthrough:///"+address, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to %s at %s: %w", node, address, err)
	}

	p.conns[node] = conn

	return conn, nil
}

func (p *peers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for node, conn := range p.conns {
		_ = conn.Close()
		delete(p.conns, node)
	}
}
