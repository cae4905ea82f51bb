package traffic

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sys/unix"

	"antler/api/resources"
	"antler/services/host/netnstest"
)

// fakeHostProber counts probes. A probe of a host that is not up takes the full timeout.
type fakeHostProber struct {
	mu     sync.Mutex
	up     map[netip.Addr]bool
	probes int
}

func (f *fakeHostProber) Unreachable(ctx context.Context, ip netip.Addr) bool {
	f.mu.Lock()
	f.probes++
	up := f.up[ip]
	f.mu.Unlock()

	if up {
		return false
	}

	select {
	case <-ctx.Done():
		return false
	case <-time.After(hostProbeTimeout):
		return true
	}
}

// peerSockets records the calls of AbortWithPeer.
type peerSockets chan abort

func (peerSockets) AbortOutbound(netip.Addr, []uint16, time.Time) (int, error) {
	return 0, errors.New("unexpected call of AbortOutbound")
}

func (p peerSockets) AbortWithPeer(remote netip.Addr, ports []uint16, since time.Time) (int, error) {
	if len(ports) != 2 {
		return 0, errors.New("expected the two chunkserver ports")
	}

	p <- abort{remote, since}

	return 3, nil
}

var peerAddress = netip.MustParseAddr("10.77.0.1") // n2 in testConfig

func TestDisconnectorAbortsConnectionsToUnreachableHost(t *testing.T) {
	// The buffer allows for repeated probes on a slow machine.
	sockets, events := make(peerSockets, 100), &recordedEvents{}
	ctx, st := startControllers(t, &Disconnector{Sockets: sockets, Prober: &fakeHostProber{}, Events: events})

	for _, name := range []string{"n1", "n2", "stranger"} { // n1 is this node
		require.NoError(t, st.Create(ctx, resources.NewNodeReport(name)))
	}

	require.Equal(t, peerAddress, (<-sockets).remote)
	require.Eventually(t, func() bool {
		return strings.HasPrefix(events.text(),
			"chunkservers.disconnected: n2 is unreachable: aborted 3 chunkserver connections")
	}, time.Second, time.Millisecond)
}

func TestDisconnectorFindsSuspects(t *testing.T) {
	ctx, st := startControllers(t)
	c := &Disconnector{}

	suspects := func() map[string]suspicion {
		t.Helper()

		found, err := c.findSuspects(ctx, reader{st})
		require.NoError(t, err)

		return found
	}

	require.Empty(t, suspects(), "no reports yet")

	report := resources.NewNodeReport("n2")
	report.TypedSpec().Alive = true
	require.NoError(t, st.Create(ctx, report))
	require.Empty(t, suspects())

	spec, status := resources.NewReplicaSpec(), resources.NewReplicaStatus()
	spec.TypedSpec().Peer = "n2"
	status.TypedSpec().Phase, status.TypedSpec().Connection = resources.ReplicaPhaseUp, resources.ConnectionConnected
	require.NoError(t, st.Create(ctx, spec))
	require.NoError(t, st.Create(ctx, status))
	require.Empty(t, suspects())

	_, err := safe.StateUpdateWithConflicts(ctx, st, status.Metadata(), func(r *resources.ReplicaStatus) error {
		r.TypedSpec().Connection = "Connecting"

		return nil
	})
	require.NoError(t, err)
	require.Equal(t, map[string]suspicion{"n2": {address: peerAddress, replicaDisconnected: true}}, suspects(), "a disconnected replica is suspect even if the quorum has contact")

	_, err = safe.StateUpdateWithConflicts(ctx, st, status.Metadata(), func(r *resources.ReplicaStatus) error {
		r.TypedSpec().Phase = resources.ReplicaPhaseDown

		return nil
	})
	require.NoError(t, err)
	require.Empty(t, suspects(), "a local replica that is down is no evidence")

	_, err = safe.StateUpdateWithConflicts(ctx, st, report.Metadata(), func(r *resources.NodeReport) error {
		r.TypedSpec().Alive = false

		return nil
	})
	require.NoError(t, err)
	require.Equal(t, map[string]suspicion{"n2": {address: peerAddress, noContact: true}}, suspects(), "the quorum has lost contact")
}

func TestDisconnectorBacksOffProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sockets, events := make(peerSockets, 1), &recordedEvents{}
		prober := &fakeHostProber{up: map[netip.Addr]bool{peerAddress: true}}
		c := &Disconnector{Sockets: sockets, Prober: prober, Events: events}
		logger := zaptest.NewLogger(t)
		disconnected := map[string]suspicion{"n2": {address: peerAddress, replicaDisconnected: true}}
		start := time.Now()

		var probeTimes []time.Duration

		for range 8 {
			c.updateSuspects(disconnected, time.Now())
			c.probeSuspects(t.Context(), logger)
			c.probeSuspects(t.Context(), logger) // not due

			probeTimes = append(probeTimes, time.Since(start))
			next, ok := c.next()
			require.True(t, ok)
			time.Sleep(time.Until(next))
		}

		assert.Equal(t, 8, prober.probes)
		assert.Equal(t, []time.Duration{0, 1e9, 2e9, 3e9, 4.5e9, 6.75e9, 10.125e9, 15.1875e9}, probeTimes)
		assert.Empty(t, sockets, "the host answered every probe")

		// The suspect loses power and the quorum loses contact. The new reason triggers an immediate probe.
		c.probeSuspects(t.Context(), logger)

		prober.up = nil
		at := time.Now()
		c.updateSuspects(map[string]suspicion{"n2": {address: peerAddress, replicaDisconnected: true, noContact: true}}, at)
		c.probeSuspects(t.Context(), logger)
		assert.Equal(t, abort{peerAddress, at}, <-sockets, "connections that were active during the probe must be kept")

		// The host may come back briefly without any report, so probing continues.
		next, ok := c.next()
		require.True(t, ok)
		time.Sleep(time.Until(next))
		c.probeSuspects(t.Context(), logger)
		assert.Equal(t, peerAddress, (<-sockets).remote)

		c.updateSuspects(nil, time.Now())

		_, ok = c.next()
		assert.False(t, ok)
	})
}

func TestTCPProberIgnoresRefusalsAndLocalErrors(t *testing.T) {
	netnstest.EnterWithLoopback(t)

	loopback := netip.MustParseAddr("127.0.0.1")
	require.False(t, TCPProber{}.Unreachable(t.Context(), loopback))

	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	require.False(t, TCPProber{}.Unreachable(cancelled, loopback))

	// A local error (EACCES or ENETUNREACH), because this is not a host address.
	require.False(t, TCPProber{}.Unreachable(t.Context(), netip.MustParseAddr("255.255.255.255")))
}

// On a connection that a chunkserver opened to the master, the listed port is at the local end.
func TestAbortWithPeerAbortsInboundConnection(t *testing.T) {
	netnstest.EnterWithLoopback(t)

	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)

	defer listener.Close()

	caller := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}

	conn, err := caller.DialContext(t.Context(), "tcp4", listener.Addr().String())
	require.NoError(t, err)

	defer conn.Close()

	accepted, err := listener.Accept()
	require.NoError(t, err)

	defer accepted.Close()

	port := uint16(listener.Addr().(*net.TCPAddr).Port)
	remote := netip.MustParseAddr("127.0.0.2")

	count, err := HostSockets{}.AbortOutbound(remote, []uint16{port}, time.Now().Add(time.Hour))
	if err != nil {
		t.Skipf("sock_diag is unavailable: %v", err)
	}

	require.Zero(t, count, "the remote port does not match")

	count, err = HostSockets{}.AbortWithPeer(remote, []uint16{port}, time.Now().Add(time.Hour))
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EOPNOTSUPP) {
		t.Skipf("SOCK_DESTROY is unavailable: %v", err)
	}

	require.NoError(t, err)
	require.Equal(t, 1, count)

	_, err = accepted.Read(make([]byte, 1))
	assert.ErrorIs(t, err, unix.ECONNABORTED)
}
