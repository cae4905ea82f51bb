package client

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/config/gen"
)

const clusterFile = `
name: home
floating: [10.5.0.250/24]
nodes:
- {name: n1, address: 10.5.0.1, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n2, address: 10.5.0.2, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n3, address: 10.5.0.3, chunks: [{device: /dev/vdc}]}
`

// fakeCluster reports n1 as the active node. AnsweredBy is the node to which the call was to be forwarded, if any.
type fakeCluster struct {
	antlerv1.UnimplementedClusterServiceServer

	self string
}

func (f fakeCluster) GetStatus(ctx context.Context, _ *antlerv1.GetStatusRequest) (*antlerv1.GetStatusResponse, error) {
	node := f.self
	if to := metadata.ValueFromIncomingContext(ctx, config.NodeMetadataKey); len(to) > 0 {
		node = to[0]
	}

	return &antlerv1.GetStatusResponse{Cluster: &antlerv1.ClusterStatus{
		AnsweredBy: node,
		Serving:    &antlerv1.Serving{Node: "n1"},
		Nodes:      []*antlerv1.NodeStatus{{Name: "n1", Serving: true}, {Name: "n2"}, {Name: "n3"}},
	}}, nil
}

func serve(t *testing.T, listener net.Listener, name string, node antlerv1.NodeServiceServer, options ...grpc.ServerOption) {
	t.Helper()

	cluster, custom := node.(antlerv1.ClusterServiceServer)
	if !custom {
		cluster = fakeCluster{self: name}
	}

	server := grpc.NewServer(options...)
	antlerv1.RegisterClusterServiceServer(server, cluster)
	antlerv1.RegisterNodeServiceServer(server, node)
	healthv1.RegisterHealthServer(server, health.NewServer())

	go server.Serve(listener)

	t.Cleanup(server.Stop)
}

// generateConfig writes the files of clusterFile and returns their directory.
func generateConfig(t *testing.T) string {
	t.Helper()

	dir := t.TempDir()

	file, err := gen.ParseClusterFile([]byte(clusterFile))
	require.NoError(t, err)
	secrets, err := gen.SecretsFor(dir, file.Name, false, time.Now())
	require.NoError(t, err)
	files, err := gen.Generate(file, secrets, time.Now())
	require.NoError(t, err)
	_, err = files.Write(dir)
	require.NoError(t, err)

	return dir
}

// startCluster serves the given nodes on loopback, and returns a client for n1, n2 and n3 that polls quickly. The
// other nodes refuse connections.
func startCluster(t *testing.T, nodes map[string]antlerv1.NodeServiceServer) *Client {
	t.Helper()

	dir := generateConfig(t)

	c, err := Load(filepath.Join(dir, "admin.yaml"))
	require.NoError(t, err)

	c.restartPoll, c.configurePoll = time.Millisecond, time.Millisecond

	for i, endpoint := range c.config.Endpoints {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)

		c.config.Endpoints[i].Address = listener.Addr().String()

		if nodes[endpoint.Node] == nil {
			// Deferred, so that the next node does not get the same port.
			defer listener.Close()

			continue
		}

		cfg, err := config.LoadFile(filepath.Join(dir, endpoint.Node+".yaml"), time.Now())
		require.NoError(t, err)
		pair, pool, err := cfg.PKI.TLSCertificate()
		require.NoError(t, err)

		serve(t, listener, endpoint.Node, nodes[endpoint.Node], grpc.Creds(credentials.NewTLS(&tls.Config{
			Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13,
		})))
	}

	return c
}

func startOnlyN2(t *testing.T) *Client {
	t.Helper()

	return startCluster(t, map[string]antlerv1.NodeServiceServer{"n2": antlerv1.UnimplementedNodeServiceServer{}})
}

func TestConnectFailsOverToNextEndpoint(t *testing.T) {
	cluster, err := startOnlyN2(t).Status(t.Context())
	require.NoError(t, err)
	require.Equal(t, "n2", cluster.GetAnsweredBy())
}

func TestConnectListsEveryFailedEndpoint(t *testing.T) {
	_, err := startCluster(t, nil).Connect(t.Context())

	var unreachable *UnreachableError

	require.ErrorAs(t, err, &unreachable)
	require.Len(t, unreachable.Attempts, 3)
	require.Regexp(t, `^cannot connect to cluster home:(\n  n\d at 127\.0\.0\.1:\d+: .*connection refused){3}\nCheck that`, err.Error())
	require.Equal(t, ErrorDetails{Code: codes.Unavailable, Reason: "NO_NODE_ANSWERS", Message: err.Error()}, DecodeError(err))
}

func TestWithNodeDisablesFailover(t *testing.T) {
	c := startOnlyN2(t)

	_, err := c.WithNode("n1").Connect(t.Context())
	require.ErrorContains(t, err, "connection refused")

	_, err = c.WithNode("n9").Connect(t.Context())
	require.Equal(t, &UnknownNodeError{Node: "n9", Known: []string{"n1", "n2", "n3"}}, err)

	_, err = c.Status(t.Context())
	require.NoError(t, err, "WithNode must not modify its receiver")
}

func TestConnectVerifiesNodeName(t *testing.T) {
	c := startOnlyN2(t)
	c.config.Endpoints[2].Address = c.config.Endpoints[1].Address

	_, err := c.WithNode("n3").Connect(t.Context())
	require.ErrorContains(t, err, "certificate is valid for n2, localhost, not n3")
}

func TestConnectRejectsExpiredCertificate(t *testing.T) {
	_, err := startOnlyN2(t).WithClock(func() time.Time { return time.Now().AddDate(2, 0, 0) }).Connect(t.Context())
	require.ErrorContains(t, err, "admin.yaml: the certificate expired on ")
}

func TestConnectStopsWhenContextIsDone(t *testing.T) {
	c := startOnlyN2(t)

	expired, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()

	_, err := c.Connect(expired)
	require.Regexp(t, `^timed out connecting to cluster home:\n  n1 at \S+ no response yet$`, err.Error())
	require.Equal(t, ErrorDetails{Code: codes.DeadlineExceeded, Reason: "NO_NODE_ANSWERS", Message: err.Error(), TimedOut: true}, DecodeError(err))

	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	_, err = c.Connect(canceled)
	require.Equal(t, context.Canceled, err)
}

func TestLocalClientForwardsToSelectedNode(t *testing.T) {
	// t.TempDir can exceed the length limit of a socket path.
	dir, err := os.MkdirTemp("", "antler")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })

	socket := filepath.Join(dir, "api.sock")
	c := NewLocal(socket)

	_, err = c.Connect(t.Context())
	require.ErrorContains(t, err, "check that antlerd is running")

	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	serve(t, listener, "n1", antlerv1.UnimplementedNodeServiceServer{})

	for node, want := range map[string]string{"": "n1", "n3": "n3"} {
		cluster, err := c.WithNode(node).Status(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, cluster.GetAnsweredBy())
	}
}

func TestDialConnectsToOneNodeLazily(t *testing.T) {
	cfg := startOnlyN2(t).config

	for node, want := range map[string]codes.Code{"n1": codes.Unavailable, "n2": codes.OK} {
		conn, err := Dial(cfg, node)
		require.NoError(t, err)

		_, err = antlerv1.NewClusterServiceClient(conn).GetStatus(t.Context(), &antlerv1.GetStatusRequest{})
		require.Equal(t, want, DecodeError(err).Code, node)
		require.NoError(t, conn.Close())
	}

	for node, want := range map[string]string{"n9": `unknown node "n9"`, "": "no node name given"} {
		_, err := Dial(cfg, node)
		require.ErrorContains(t, err, want)
	}
}
