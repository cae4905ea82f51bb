package authority_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/authority"
	"antler/services/timing"
)

// waitTimeout is how long a test waits for an expected condition.
const waitTimeout = 30 * time.Second

// cluster is three nodes in this process: n1 and n2 with replicas, n3 a witness,
// with real Raft, gRPC and mTLS over loopback.
type cluster struct {
	t       testing.TB
	pki     *pki
	members []authority.Member
	nodes   map[string]*node
	network network
}

// node is one node's Authority and its configuration.
type node struct {
	*authority.Authority

	config authority.Config
	// log has the node's log entries.
	log  *observer.ObservedLogs
	stop func()
}

// testTiming returns the production timings, with the lease and Raft times halved.
func testTiming() timing.Timing {
	timing := timing.Default()
	for _, d := range []*time.Duration{
		&timing.RenewInterval, &timing.ReportInterval, &timing.RenewTimeout, &timing.AliveWithin, &timing.LeaseTTL, &timing.AddressDeadline, &timing.FenceDeadline,
		&timing.ClockMargin, &timing.GrantWait, &timing.RaftHeartbeat, &timing.RaftElection, &timing.LeaderSilence, &timing.HeartbeatInterval, &timing.RaftLeaderLease,
		&timing.RaftCommit, &timing.RaftTakeover, &timing.TransferDelay, &timing.OutageMin,
		&timing.ReplicaPingInterval, &timing.ReplicaPingTimeout,
	} {
		*d /= 2
	}

	// The test network loses data while a link is cut, whereas TCP would retransmit it.
	timing.HandshakeTimeout /= 4

	return timing
}

// newCluster creates three nodes without starting them.
func newCluster(t testing.TB) *cluster { return newClusterOf(t, "n1", "n2", "n3") }

// newClusterOf creates the named nodes. n1 and n2 have replicas, and n4 does not vote.
func newClusterOf(t testing.TB, names ...string) *cluster {
	t.Helper()

	c := &cluster{t: t, pki: newPKI(t), nodes: map[string]*node{}}
	dir := t.TempDir()

	for _, name := range names {
		c.members = append(c.members, authority.Member{
			Name: name, Address: freeAddress(t), RaftAddress: freeAddress(t), Voter: name != "n4", Replica: name < "n3",
		})
	}

	for _, m := range c.members {
		server, client := c.pki.node(t, m.Name)
		log, logged := observer.New(zap.InfoLevel)
		tee := zap.WrapCore(func(test zapcore.Core) zapcore.Core { return zapcore.NewTee(test, log) })
		c.nodes[m.Name] = &node{log: logged, config: authority.Config{
			Self: m.Name, ClusterID: "k", Members: c.members, Dir: filepath.Join(dir, m.Name, "raft"), Timing: testTiming(),
			ServerTLS: server, ClientTLS: client, Now: time.Now,
			LeaseStore: authority.LeaseFile(filepath.Join(dir, m.Name+".lease")), Dial: c.network.dialer(m.Name, c.members),
			Logger: zaptest.NewLogger(t, zaptest.Level(zap.InfoLevel), zaptest.WrapOptions(tee)).Named(m.Name),
		}}
	}

	return c
}

// freeAddress returns an unused port on a random loopback address. Connections come from 127.0.0.1, and no other test
// gets the same address.
func freeAddress(t testing.TB) string {
	t.Helper()

	host := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	l, err := net.Listen("tcp", host+":0")
	require.NoError(t, err)
	require.NoError(t, l.Close())

	return l.Addr().String()
}

// start starts the nodes. Those with a replica send the given report.
func (c *cluster) start(report resources.Report, names ...string) {
	c.t.Helper()

	for _, name := range names {
		n := c.nodes[name]
		m := c.members[slices.IndexFunc(c.members, func(m authority.Member) bool { return m.Name == name })]

		n.config.Listener = nil

		if slices.ContainsFunc(n.config.Members, func(m authority.Member) bool { return m.Name == name && m.Voter }) {
			listener, err := net.Listen("tcp", m.RaftAddress)
			require.NoError(c.t, err)

			n.config.Listener = listener
		}

		api, err := net.Listen("tcp", m.Address)
		require.NoError(c.t, err)

		n.Authority, err = authority.New(n.config)
		require.NoError(c.t, err)

		if m.Replica {
			n.Report(report)
		}

		n.run(c.t, api)
	}
}

// run runs the node until stop, or the end of the test.
func (n *node) run(t testing.TB, api net.Listener) {
	t.Helper()

	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(n.config.ServerTLS)),
		// Use the same policy as the server package. Without it, gRPC disconnects clients that send keepalive pings.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.StaticStreamWindowSize(1<<20), grpc.StaticConnWindowSize(1<<20))
	antlerv1.RegisterPeerServiceServer(server, n.PeerServer(callerFromTLS))

	ctx, cancel := context.WithCancel(context.Background())

	var wg sync.WaitGroup

	wg.Go(func() { _ = server.Serve(api) })
	wg.Go(func() {
		if err := n.Run(ctx); err != nil {
			t.Errorf("run %s: %v", n.config.Self, err)
		}
	})

	n.stop = sync.OnceFunc(func() {
		cancel()
		server.Stop()
		wg.Wait()
	})
	t.Cleanup(n.stop)
}

// callerFromTLS stands in for the server package's check.
func callerFromTLS(ctx context.Context) (string, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return "", status.Error(codes.Unauthenticated, "no peer")
	}

	info, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok || len(info.State.VerifiedChains) == 0 {
		return "", status.Error(codes.Unauthenticated, "no certificate")
	}

	return info.State.PeerCertificates[0].Subject.CommonName, nil
}

// await waits until the node's status satisfies the condition.
func (c *cluster) await(name, what string, condition func(resources.AuthorityStatusSpec) bool) resources.AuthorityStatusSpec {
	c.t.Helper()

	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()

	for {
		changed := c.nodes[name].Changed()

		s, until := c.nodes[name].Status()
		if condition(s) {
			return s
		}

		var ends <-chan time.Time
		if !until.IsZero() {
			ends = time.After(time.Until(until))
		}

		select {
		case <-changed:
		case <-ends:
		case <-deadline.C:
			require.Fail(c.t, "timeout", "%s: %s; status: %+v", name, what, s)
		}
	}
}

// serves waits until the node has a lease on the epoch.
func (c *cluster) serves(name string, epoch uint64) resources.AuthorityStatusSpec {
	c.t.Helper()

	return c.await(name, "has a lease", func(s resources.AuthorityStatusSpec) bool {
		return s.LeaseValid && s.Epoch == epoch
	})
}

// formed starts all nodes on blank replicas, and waits until n1 serves in epoch 1.
func (c *cluster) formed() {
	c.t.Helper()

	c.start(blank, "n1", "n2", "n3")

	for _, n := range []string{"n1", "n2"} {
		c.await(n, "has consent", func(s resources.AuthorityStatusSpec) bool { return s.Phase == resources.AuthorityPhaseForming })
	}

	c.nodes["n1"].Report(up)
	c.nodes["n2"].Report(up)
	c.serves("n1", 1)
	require.NoError(c.t, c.nodes["n1"].Formatted(c.ctx()))
}

func (c *cluster) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	c.t.Cleanup(cancel)

	return ctx
}

var (
	blank = resources.Report{Replica: resources.ReplicaReport{Phase: "blank"}}
	up    = resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "UpToDate"}}
)
