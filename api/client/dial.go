package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/mdlayher/vsock"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"antler/api/config"
)

// probeTimeout is how long an endpoint has to respond before the next one is tried. It is twice TCP's initial
// retransmission timeout of 1 s.
const probeTimeout = 2 * time.Second

// unixScheme is the address prefix of a unix socket.
const unixScheme = "unix:"

// Conn is a connection to a node that has passed a health check. Pass it to the constructor of a generated stub, such
// as antlerv1.NewClusterServiceClient.
type Conn struct {
	conn *grpc.ClientConn
	// forwardTo is the node to which the peer forwards every call, if any.
	forwardTo string
}

// Invoke implements grpc.ClientConnInterface.
func (c *Conn) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	return c.conn.Invoke(ForwardTo(ctx, c.forwardTo), method, request, reply, options...)
}

// NewStream implements grpc.ClientConnInterface.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.conn.NewStream(ForwardTo(ctx, c.forwardTo), desc, method, options...)
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// ForwardTo returns a context that makes the connected node forward calls to the named node. If node is empty, it
// returns ctx.
func ForwardTo(ctx context.Context, node string) context.Context {
	if node == "" {
		return ctx
	}

	return metadata.AppendToOutgoingContext(ctx, config.NodeMetadataKey, node)
}

// Dial returns a plain gRPC connection to the endpoint of one node in cfg. Like grpc.NewClient, it does no I/O.
//
// Unlike [Client.Connect], it runs no health check, does not check the certificate's expiry, and enables no
// keepalives. That suits callers with their own timeouts and retries, such as tests against slow machines.
func Dial(cfg *config.Client, node string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	endpoints, err := selectEndpoints(cfg, node)
	if err != nil {
		return nil, err
	}

	if node == "" {
		return nil, errors.New("dial: no node name given")
	}

	pair, pool, err := cfg.TLSCertificate()
	if err != nil {
		return nil, fmt.Errorf("client configuration: %w", err)
	}

	return dial(endpoints[0], mutualTLS(pair, pool, node), options...)
}

// mutualTLS verifies the server by its node name rather than its address, so that forwarded ports work.
func mutualTLS(pair tls.Certificate, pool *x509.CertPool, node string) credentials.TransportCredentials {
	return credentials.NewTLS(&tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{pair},
		RootCAs:      pool,
		ServerName:   node,
	})
}

// dial creates a direct connection to endpoint: it ignores proxy settings.
func dial(endpoint config.Endpoint, creds credentials.TransportCredentials, extra ...grpc.DialOption) (*grpc.ClientConn, error) {
	target, options := dialTarget(endpoint)
	options = append(options, grpc.WithTransportCredentials(creds), grpc.WithNoProxy())

	return grpc.NewClient(target, append(options, extra...)...)
}

// dialTarget returns the gRPC target for endpoint. gRPC supports unix sockets itself, but vsock needs a dialer.
func dialTarget(endpoint config.Endpoint) (string, []grpc.DialOption) {
	if strings.HasPrefix(endpoint.Address, unixScheme) {
		return endpoint.Address, nil
	}

	target := "passthrough:///" + endpoint.Address

	cid, port, isVsock, err := endpoint.Vsock()
	if !isVsock {
		return target, nil
	}

	return target, []grpc.DialOption{grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		if err != nil {
			return nil, err
		}

		// The kernel times out after two seconds.
		return vsock.Dial(cid, port, nil)
	})}
}

// probe connects to endpoint and runs a health check.
func probe(ctx context.Context, endpoint config.Endpoint, creds credentials.TransportCredentials) (*grpc.ClientConn, error) {
	conn, err := dial(endpoint, creds,
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}))
	if err != nil {
		return nil, err
	}

	probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	_, err = healthv1.NewHealthClient(conn).Check(probeCtx, &healthv1.HealthCheckRequest{})
	if err == nil {
		return conn, nil
	}

	_ = conn.Close()

	switch {
	case ctx.Err() != nil:
		return nil, errors.New("no response yet")
	case probeCtx.Err() != nil:
		return nil, fmt.Errorf("no response within %s", probeTimeout)
	default:
		return nil, errors.New(transportCause(status.Convert(err).Message()))
	}
}
