// Package client is the Go client for the Antler API.
//
// A [Client] holds a client configuration (admin.yaml or reader.yaml from `antlerctl gen config`). [Client.Connect]
// tries its endpoints in order and returns a connection for the generated stubs in antler/api/antler/v1. Any node
// accepts any call, and forwards the calls that another node must handle. [DecodeError] extracts the reason code and
// the hints from an error.
//
// The package also implements the rolling operations: upgrade ([Client.Upgrade]), reboot ([Client.Reboot]) and
// configuration change ([Client.Configure]). They print nothing, and report progress through callbacks.
package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/credentials/insecure"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// CallTimeout is the timeout of each unary call that a Client makes during a rolling operation. It includes the time
// to connect.
const CallTimeout = 30 * time.Second

// Client connects to the nodes of one cluster. It holds no connection, so it needs no Close. It is immutable and safe
// for concurrent use.
type Client struct {
	// config is nil for a client that uses socket.
	config *config.Client
	// source names the configuration in errors.
	source string
	socket string
	// node, if set, is the only node that may answer.
	node string

	now func() time.Time
	// restartPoll is the polling interval while a node reboots or the cluster is unhealthy.
	restartPoll time.Duration
	// configurePoll is the polling interval while a node applies a configuration.
	configurePoll time.Duration
}

func newClient() *Client {
	return &Client{now: time.Now, restartPoll: 3 * time.Second, configurePoll: time.Second}
}

// New returns a client for a client configuration.
func New(cfg *config.Client) *Client {
	c := newClient()
	c.config, c.source = cfg, "client configuration"

	return c
}

// Load returns a client for the client configuration file at path.
func Load(path string) (*Client, error) {
	cfg, err := config.LoadClient(path)
	if err != nil {
		return nil, err
	}

	c := New(cfg)
	c.source += " " + path

	return c, nil
}

// NewLocal returns a client for the unix socket of the antlerd on this host. It needs root, and no certificate.
func NewLocal(socket string) *Client {
	c := newClient()
	c.socket = socket

	return c
}

// WithNode returns a copy of c whose calls go to the named node only, without endpoint failover. A local client
// reaches that node through the local antlerd. An empty name removes the restriction.
func (c *Client) WithNode(name string) *Client {
	clone := *c
	clone.node = name

	return &clone
}

// WithClock returns a copy of c that reads the current time from now. Context deadlines and polling are not affected.
func (c *Client) WithClock(now func() time.Time) *Client {
	clone := *c
	clone.now = now

	return &clone
}

// Connect returns a connection to the first endpoint that passes a health check within 2 s. The caller must close it.
//
// Failover happens only here: if the node fails later, calls return UNAVAILABLE and the caller connects again.
// Connect returns an [*UnreachableError] if no endpoint responds, and an [*UnknownNodeError] if the node selected by
// [Client.WithNode] has no endpoint.
func (c *Client) Connect(ctx context.Context) (*Conn, error) {
	if c.config == nil {
		return c.connectLocal(ctx)
	}

	endpoints, err := selectEndpoints(c.config, c.node)
	if err != nil {
		return nil, err
	}

	pair, pool, err := c.config.TLSCertificate()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.source, err)
	}

	if expiry := pair.Leaf.NotAfter; c.now().After(expiry) {
		return nil, fmt.Errorf("%s: the certificate expired on %s: issue a new one with `antlerctl gen config` or `antlerctl gen cert`",
			c.source, expiry.UTC().Format(time.DateOnly))
	}

	unreachable := &UnreachableError{Cluster: c.config.Cluster}

	for _, endpoint := range endpoints {
		conn, err := probe(ctx, endpoint, mutualTLS(pair, pool, endpoint.Node))
		if err == nil {
			return &Conn{conn: conn}, nil
		}

		unreachable.Attempts = append(unreachable.Attempts, Attempt{Endpoint: endpoint, Err: err})

		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			unreachable.TimedOut = true

			break
		}

		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}

	return nil, unreachable
}

func (c *Client) connectLocal(ctx context.Context) (*Conn, error) {
	conn, err := probe(ctx, config.Endpoint{Address: unixScheme + c.socket}, insecure.NewCredentials())
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w: check that antlerd is running and that you are root", c.socket, err)
	}

	return &Conn{conn: conn, forwardTo: c.node}, nil
}

// Status returns the cluster status over a new connection.
func (c *Client) Status(ctx context.Context) (*antlerv1.ClusterStatus, error) {
	conn, err := c.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()

	reply, err := antlerv1.NewClusterServiceClient(conn).GetStatus(ctx, &antlerv1.GetStatusRequest{})

	return reply.GetCluster(), err
}

// selectEndpoints returns the endpoint of node, or all endpoints if node is empty.
func selectEndpoints(cfg *config.Client, node string) ([]config.Endpoint, error) {
	if node == "" {
		return cfg.Endpoints, nil
	}

	unknown := &UnknownNodeError{Node: node}

	for _, endpoint := range cfg.Endpoints {
		if endpoint.Node == node {
			return []config.Endpoint{endpoint}, nil
		}

		unknown.Known = append(unknown.Known, endpoint.Node)
	}

	return nil, unknown
}
