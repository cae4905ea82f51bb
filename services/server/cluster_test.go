package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/api/resources"
	"antler/services/authority"
	"antler/services/eventlog"
	"antler/services/health/healthtest"
	"antler/services/mfs/files"
	"antler/services/volume"
)

const clusterFile = `
name: home
floating: [10.5.0.250/24]
nodes:
- {name: n1, address: 10.5.0.1, roles: [metadata, chunkserver, client], replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n2, address: 10.5.0.2, roles: [metadata, chunkserver, client], replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n3, address: 10.5.0.3, roles: [witness, chunkserver, client], chunks: [{device: /dev/vdc}]}
`

// testCluster is three servers on loopback, with real certificates and in-memory resources.
type testCluster struct {
	t     *testing.T
	files *gen.Files
	nodes map[string]*testNode
}

type testNode struct {
	state     state.State
	events    *eventlog.Log
	authority *fakeAuthority
	volumes   *fakeVolumes
	metadata  *fakeMetadata
	server    *Server
	tcp       net.Addr
	socket    string
}

func newCluster(t *testing.T) *testCluster { return newClusterWith(t, func(*Options) {}) }

func newClusterWith(t *testing.T, change func(*Options)) *testCluster {
	t.Helper()

	file, err := gen.ParseClusterFile([]byte(clusterFile))
	require.NoError(t, err)

	secrets, err := gen.NewSecrets("home", time.Now())
	require.NoError(t, err)

	files, err := gen.Generate(file, secrets, time.Now())
	require.NoError(t, err)

	c := &testCluster{t: t, files: files, nodes: map[string]*testNode{}}

	// Listen first: each server needs the addresses of all the others.
	listeners := map[string]net.Listener{}

	for _, cfg := range files.Nodes {
		listeners[cfg.Node.Name], err = net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
	}

	dial := func(ctx context.Context, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}

		for _, m := range files.Nodes[0].Cluster.Nodes {
			if m.Address.String() == host {
				return (&net.Dialer{}).DialContext(ctx, "tcp", listeners[m.Name].Addr().String())
			}
		}

		return nil, net.ErrClosed
	}

	for _, cfg := range files.Nodes {
		c.start(cfg, listeners[cfg.Node.Name], dial, change)
	}

	return c
}

func (c *testCluster) start(cfg *config.Config, listener net.Listener, dial func(context.Context, string) (net.Conn, error), change func(*Options)) {
	t := c.t
	name := cfg.Node.Name
	n := &testNode{
		state:   state.WrapCore(namespaced.NewState(inmem.Build)),
		events:  eventlog.New(name, time.Now),
		volumes: &fakeVolumes{},
		tcp:     listener.Addr(),
		socket:  filepath.Join(t.TempDir(), "antlerd.sock"),
	}
	n.authority = &fakeAuthority{cluster: c}
	root := t.TempDir()
	n.metadata = &fakeMetadata{Paths: files.Paths{
		Node: name, Data: filepath.Join(root, "mfs"), SavedIn: root, Metalogger: filepath.Join(root, "metalogger"),
	}}

	require.NoError(t, resources.Register(t.Context(), n.state))
	require.NoError(t, n.state.Create(t.Context(), resources.NewNodeConfig(cfg)))

	options := Options{
		Config: cfg, State: n.state, Events: n.events, Logger: zaptest.NewLogger(t, zaptest.Level(zapErrorLevel)),
		Authority: n.authority, Voters: n.authority, Metadata: n.metadata, StagePath: filepath.Join(root, "restore"), Volumes: n.volumes,
		EndSessions: n.volumes.endSessions,
		Journal: func(_ context.Context, lines int, _ bool, each func(string) error) error {
			return each(fmt.Sprintf("last %d lines of the system", lines))
		},
		Logs: func(_ context.Context, service string, _ int, _ bool, each func(string) error) error {
			return each("line of " + service)
		},
		RootUID: currentUID(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
		Now: time.Now, RetryInterval: 10 * time.Millisecond,
	}
	change(&options)

	var err error

	n.server, err = New(options)
	require.NoError(t, err)

	local, err := ListenUnix(t.Context(), n.socket)
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)

	go func() { ended <- n.server.Run(ctx, listener, local) }()

	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-ended)
	})

	c.nodes[name] = n
}

func (c *testCluster) node(name string) *testNode { return c.nodes[name] }

// dial connects to a node with the client configuration's certificate.
func (c *testCluster) dial(node string, client *config.Client) *grpc.ClientConn {
	return c.dialTLS(node, config.PKI{CA: client.CA, Cert: client.Cert, Key: client.Key})
}

func (c *testCluster) dialTLS(node string, pki config.PKI) *grpc.ClientConn {
	pair, pool, err := pki.TLSCertificate()
	require.NoError(c.t, err)

	return c.dialWith(node, &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: pool, ServerName: node, MinVersion: tls.VersionTLS13})
}

func (c *testCluster) dialWith(node string, conf *tls.Config) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+c.node(node).tcp.String(), grpc.WithTransportCredentials(credentials.NewTLS(conf)))
	require.NoError(c.t, err)
	c.t.Cleanup(func() { conn.Close() })

	return conn
}

// serve records on every node that holder is active in the epoch.
func (c *testCluster) serve(holder string, epoch uint64) {
	for name, n := range c.nodes {
		for _, other := range []string{"n1", "n2", "n3"} {
			report := resources.NewNodeReport(other)
			report.TypedSpec().Alive = true
			report.TypedSpec().Report = healthtest.Report(other, holder, epoch)
			c.put(n, report)
		}

		master := resources.NewMasterStatus()
		m := healthtest.Report(name, holder, epoch).Master
		*master.TypedSpec() = resources.MasterStatusSpec{
			Phase: resources.MasterPhase(m.Phase), Epoch: m.Epoch, Answering: m.Answering, Chunkservers: m.Chunkservers,
			TotalSpace: m.TotalSpace, FreeSpace: m.FreeSpace, Version: m.Version, Chunks: m.Chunks,
		}
		c.put(n, master)

		if name != "n3" {
			c.put(n, replicaOf(healthtest.Report(name, holder, epoch).Replica))
		}

		status := resources.NewAuthorityStatus()
		*status.TypedSpec() = healthtest.Authority(name, holder, epoch)
		c.put(n, status)
	}
}

// replicaOf returns the local resource that corresponds to a report.
func replicaOf(r resources.ReplicaReport) *resources.ReplicaStatus {
	replica := resources.NewReplicaStatus()
	*replica.TypedSpec() = resources.ReplicaStatusSpec{
		Phase: resources.ReplicaPhase(r.Phase), Role: resources.ReplicaRole(r.Role), Disk: r.Disk, Connection: r.Connection, PeerDisk: r.PeerDisk,
		SyncPercent: r.SyncPercent, Comparison: resources.VerifyState(r.Comparison),
	}

	return replica
}

// put creates or replaces a resource.
func (c *testCluster) put(n *testNode, r resource.Resource) {
	ctx := context.Background()

	current, err := n.state.Get(ctx, r.Metadata())
	if state.IsNotFoundError(err) {
		require.NoError(c.t, n.state.Create(ctx, r))

		return
	}

	require.NoError(c.t, err)
	r.Metadata().SetVersion(current.Metadata().Version())
	require.NoError(c.t, n.state.Update(ctx, r))
}

// fakeAuthority records each command and applies it immediately.
type fakeAuthority struct {
	cluster *testCluster

	// outcome, if set, replaces the successful result of a switchover or forced failover.
	outcome func()

	mu    sync.Mutex
	err   error
	calls []string
}

func (a *fakeAuthority) record(what string) error {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.calls = append(a.calls, what)

	return a.err
}

// activate applies a committed switchover or forced failover.
func (a *fakeAuthority) activate(target string) {
	if a.outcome != nil {
		a.outcome()
	} else {
		a.cluster.serve(target, 6)
	}
}

// SetTarget implements operations.Authority.
func (a *fakeAuthority) SetTarget(_ context.Context, target string) error {
	err := a.record("switchover " + target)
	if err != nil {
		return err
	}

	a.cluster.node("n1").events.Emit("authority.released", 5, "n1 stepped down")
	a.activate(target)

	return nil
}

// ForceGrant implements operations.Authority.
func (a *fakeAuthority) ForceGrant(_ context.Context, target, operator, reason string) error {
	err := a.record("force " + target + " by " + operator + " because " + reason)
	if err != nil {
		return err
	}

	a.activate(target)

	return nil
}

// Restore implements operations.Authority.
func (a *fakeAuthority) Restore(_ context.Context, target string, metaVersion, metadataID uint64, operator, reason string) error {
	err := a.record(fmt.Sprintf("restore %d of %d on %s by %s because %s", metaVersion, metadataID, target, operator, reason))
	if err != nil {
		return err
	}

	a.cluster.serve(target, 6)

	return nil
}

// Discard implements operations.Authority.
func (a *fakeAuthority) Discard(_ context.Context, node, operator, reason string) error {
	return a.record("discard " + node + " by " + operator + " because " + reason)
}

// MoveReplica implements operations.Authority.
func (a *fakeAuthority) MoveReplica(_ context.Context, from, to, operator, reason string) error {
	return a.record("move the replica of " + from + " to " + to + " by " + operator + " because " + reason)
}

// SetTimingProfile implements operations.Authority.
func (a *fakeAuthority) SetTimingProfile(_ context.Context, name, operator, reason string) error {
	return a.record("timing " + name + " by " + operator + " because " + reason)
}

// Replacement implements operations.Voters.
func (a *fakeAuthority) Replacement(_ context.Context, node string) (authority.Replacement, error) {
	return authority.Replacement{Node: node, Old: "OLD", New: "NEW"}, a.record("inspect " + node)
}

// ReplaceStore implements operations.Voters.
func (a *fakeAuthority) ReplaceStore(_ context.Context, node, forget, operator, reason string) error {
	return a.record("replace " + node + ", forget " + forget + " by " + operator + " because " + reason)
}

func (a *fakeAuthority) VoterChange(context.Context) (authority.VoterChange, error) {
	return authority.VoterChange{Voters: []string{"n1", "n2"}, Join: []string{"n3"}}, a.record("plan voters")
}

func (a *fakeAuthority) ChangeVoters(_ context.Context, operator, reason string) (authority.VoterChange, error) {
	return authority.VoterChange{Voters: []string{"n1", "n2", "n3"}, Join: []string{"n3"}}, a.record(fmt.Sprintf("change voters by %s because %s", operator, reason))
}

// fakeVolumes records created volumes, and reports each of them as full.
type fakeVolumes struct {
	Volumes

	mu      sync.Mutex
	created []volume.Spec
	// uses are the attachments of the volume "shared"; ended counts the calls to Detach.
	uses  map[string]volume.Attachment
	ended int
	// sessions counts each node's sessions; connected counts those that the master considers connected.
	sessions, connected map[string]int
}

func (v *fakeVolumes) endSessions(_ context.Context, node string) (ended, connected int, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	ended = v.sessions[node] - v.connected[node]
	delete(v.sessions, node)

	return ended, v.connected[node], nil
}

// Create implements Volumes.
func (v *fakeVolumes) Create(ctx context.Context, spec volume.Spec) (volume.Volume, error) {
	if spec.Name == "panic" {
		panic("a bug")
	}

	v.mu.Lock()
	defer v.mu.Unlock()

	v.created = append(v.created, spec)

	return volume.Volume{Name: spec.Name, Size: spec.Size, ID: CallerFrom(ctx).Name + "@" + CallerFrom(ctx).Via}, nil
}

// Adopt implements Volumes.
func (v *fakeVolumes) Adopt(_ context.Context, spec volume.Spec, from string) (volume.Volume, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	v.created = append(v.created, spec)

	return volume.Volume{Name: spec.Name, Size: spec.Size, InodeLimit: spec.InodeLimit, Path: "was " + from}, nil
}

// Get implements Volumes.
func (v *fakeVolumes) Get(_ context.Context, name string) (volume.Volume, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	if name == "shared" {
		return volume.Volume{Name: name, ID: "id-1", Attachments: maps.Clone(v.uses)}, nil
	}

	return volume.Volume{}, &wrapped{"get volume " + name + ": not found", volume.ErrNotFound}
}

// Detach implements Volumes.
func (v *fakeVolumes) Detach(_ context.Context, name, id, node string) (volume.Volume, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	if name != "shared" || id != "id-1" || node == "" {
		return volume.Volume{}, &wrapped{"detach: unknown volume", volume.ErrNotFound}
	}

	delete(v.uses, node)

	v.ended++

	return volume.Volume{Name: name, ID: id, Attachments: maps.Clone(v.uses)}, nil
}

// Expand implements Volumes.
func (v *fakeVolumes) Expand(_ context.Context, name string, size uint64) (volume.Volume, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	for _, made := range v.created {
		if made.Name == name {
			return volume.Volume{Name: name, Size: size, Used: made.Size}, nil
		}
	}

	return volume.Volume{}, &wrapped{"expand volume " + name + ": 2 GiB are in use", volume.ErrPrecondition}
}

type wrapped struct {
	text string
	kind error
}

func (w *wrapped) Error() string { return w.text }
func (w *wrapped) Unwrap() error { return w.kind }
