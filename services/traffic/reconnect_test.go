package traffic

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sys/unix"

	"antler/api/resources"
	"antler/services/host/netnstest"
)

type abort struct {
	remote netip.Addr
	since  time.Time
}

// outboundAbort is a call of AbortOutbound.
type outboundAbort struct {
	abort

	ports []uint16
}

// fakeSockets records the calls of AbortOutbound.
type fakeSockets struct {
	aborted chan outboundAbort
}

func (f *fakeSockets) AbortOutbound(remote netip.Addr, ports []uint16, since time.Time) (int, error) {
	f.aborted <- outboundAbort{abort{remote, since}, ports}

	return 2, nil
}

func (*fakeSockets) AbortWithPeer(netip.Addr, []uint16, time.Time) (int, error) {
	return 0, errors.New("unexpected call of AbortWithPeer")
}

// fakeNeighbors delivers the MAC addresses sent to macs, and counts the calls of Flush.
type fakeNeighbors struct {
	macs    chan string
	flushed atomic.Int32
}

func (f *fakeNeighbors) Watch(context.Context, netip.Addr) (<-chan string, error) {
	return f.macs, nil
}

func (f *fakeNeighbors) Flush(netip.Addr) error {
	f.flushed.Add(1)

	return nil
}

func TestReconnectorAbortsStaleConnectionsAfterFailover(t *testing.T) {
	sockets, neighbors := &fakeSockets{aborted: make(chan outboundAbort, 1)}, &fakeNeighbors{macs: make(chan string)}
	c := &Reconnector{Sockets: sockets, Neighbors: neighbors, Events: &recordedEvents{}}
	ctx, st := startControllers(t, c)

	// The state that antlerd finds at startup is not a failover: all clients are connected.
	record := resources.NewAuthorityStatus()
	record.TypedSpec().Epoch = 4
	require.NoError(t, st.Create(ctx, record))

	report := resources.NewNodeReport("n2")
	report.TypedSpec().Report.Master = resources.MasterReport{Answering: true, Epoch: 4}
	require.NoError(t, st.Create(ctx, report))

	neighbors.macs <- "02:00:00:00:00:01"

	// The MAC address changes, so connections to the floating address are stale.
	before := time.Now()
	neighbors.macs <- "02:00:00:00:00:02"
	got := <-sockets.aborted
	assert.Equal(t, netip.MustParseAddr("10.0.0.100"), got.remote)
	assert.Equal(t, storagePorts, got.ports)
	assert.WithinRange(t, got.since, before.Add(-minSilence), time.Now().Add(-minSilence))

	clients := <-sockets.aborted
	assert.Equal(t, clientPorts, clients.ports)
	assert.Equal(t, got.since, clients.since, "connections that were active since the signal lead to the new master")
	assert.Empty(t, sockets.aborted)
}

// Chunkserver connections are aborted when an epoch begins, unless its master has already been detected.
func TestNewEpochAbortsStorageConnections(t *testing.T) {
	ctx, st := startControllers(t)
	sockets, recorded := &fakeSockets{aborted: make(chan outboundAbort, 2)}, &recordedEvents{}
	c := &Reconnector{Sockets: sockets, Neighbors: &fakeNeighbors{}, Events: recorded, firstEpochSeen: time.Now().Add(-time.Hour), epoch: 4}
	floating := netip.MustParseAddr("10.0.0.100")

	record := resources.NewAuthorityStatus()
	record.TypedSpec().Epoch = 5
	require.NoError(t, st.Create(ctx, record))

	for range 2 {
		require.NoError(t, c.reconcile(ctx, reader{st}, floating, "", zaptest.NewLogger(t)))
	}

	got := <-sockets.aborted
	assert.Equal(t, []uint16{9419, 9420}, got.ports)
	assert.Empty(t, sockets.aborted, "connections must be aborted only once")

	// Chunkservers may be connected to the new master by now, so signals affect only clients.
	require.NoError(t, st.Create(ctx, answeringReport(5)))
	require.NoError(t, c.reconcile(ctx, reader{st}, floating, "", zaptest.NewLogger(t)))

	require.Len(t, sockets.aborted, 1)
	assert.Equal(t, clientPorts, (<-sockets.aborted).ports)
	assert.Contains(t, recorded.text(), "node n2 is active")

	_, err := safe.StateUpdateWithConflicts(ctx, st, record.Metadata(), func(r *resources.AuthorityStatus) error {
		r.TypedSpec().Epoch = 6

		return nil
	})
	require.NoError(t, err)

	require.NoError(t, c.reconcile(ctx, reader{st}, floating, "", zaptest.NewLogger(t)))

	// The next epoch behaves the same way.
	require.Len(t, sockets.aborted, 1)
	assert.Equal(t, storagePorts, (<-sockets.aborted).ports)

	for _, mac := range []string{"02:00:00:00:00:01", "02:00:00:00:00:02"} {
		c.lastSignal = time.Now().Add(-time.Minute)
		require.NoError(t, c.reconcile(ctx, reader{st}, floating, mac, zaptest.NewLogger(t)))
	}

	require.Len(t, sockets.aborted, 1)
	assert.Equal(t, clientPorts, (<-sockets.aborted).ports)
	assert.Contains(t, recorded.text(), "floating address moved")

	// This node is partitioned, and learns of the epoch long after it has detected that epoch's master.
	c.lastSignal = time.Now().Add(-time.Minute)
	require.NoError(t, c.reconcile(ctx, reader{st}, floating, "02:00:00:00:00:03", zaptest.NewLogger(t)))
	require.Len(t, sockets.aborted, 2)
	assert.Equal(t, storagePorts, (<-sockets.aborted).ports)
	assert.Equal(t, clientPorts, (<-sockets.aborted).ports)

	c.lastSignal = time.Now().Add(-time.Minute)
	_, err = safe.StateUpdateWithConflicts(ctx, st, record.Metadata(), func(r *resources.AuthorityStatus) error {
		r.TypedSpec().Epoch = 7

		return nil
	})
	require.NoError(t, err)

	_, err = safe.StateUpdateWithConflicts(ctx, st, answeringReport(5).Metadata(), func(r *resources.NodeReport) error {
		r.TypedSpec().Report.Master.Epoch = 7

		return nil
	})
	require.NoError(t, err)

	for range 2 {
		require.NoError(t, c.reconcile(ctx, reader{st}, floating, "", zaptest.NewLogger(t)))
	}

	assert.Empty(t, sockets.aborted, "chunkservers are already connected to this epoch's master")
}

func TestAddressMoved(t *testing.T) {
	floating := netip.MustParseAddr("10.0.0.100")
	neighbors := &fakeNeighbors{}
	c := &Reconnector{Neighbors: neighbors}

	for _, step := range []struct {
		name, mac      string
		isLocal, moved bool
	}{
		{"first seen", "one", false, false},
		{"same", "one", false, false},
		{"no update", "", false, false},
		{"moved", "two", false, true},
		{"announced restart", "two", false, false},
		{"moves to this node, which is a separate signal", "", true, false},
		{"stale kernel entry", "two", true, false},
		{"leaves this node", "", false, false},
		{"returns to the previous holder", "two", false, true},
	} {
		assert.Equal(t, step.moved, c.addressMoved(floating, step.mac, step.isLocal, zaptest.NewLogger(t)), step.name)
	}

	assert.Equal(t, int32(1), neighbors.flushed.Load(), "the entry must be flushed once, when the address becomes local")
}

func answeringReport(epoch uint64) *resources.NodeReport {
	report := resources.NewNodeReport("n2")
	report.TypedSpec().Report.Master = resources.MasterReport{Answering: true, Epoch: epoch}

	return report
}

func TestDetectFailover(t *testing.T) {
	ctx, st := startControllers(t)
	c := &Reconnector{}

	signal := func(moved bool) (time.Time, string) {
		t.Helper()

		local, err := resources.Spec[*resources.AddressStatus](ctx, reader{st}, resources.AddressStatusID)
		require.NoError(t, err)

		since, text, err := c.detectFailover(ctx, reader{st}, local, moved)
		require.NoError(t, err)

		return since, text
	}

	_, text := signal(false)
	assert.Empty(t, text)

	record := resources.NewAuthorityStatus()
	record.TypedSpec().Epoch = 4
	require.NoError(t, st.Create(ctx, record))

	report := answeringReport(4)
	require.NoError(t, st.Create(ctx, report))

	local := resources.NewAddressStatus()
	local.TypedSpec().Announced, local.TypedSpec().Epoch = true, 4
	require.NoError(t, st.Create(ctx, local))

	_, text = signal(false)
	assert.Empty(t, text, "a restart of antlerd is not a failover")

	c.firstEpochSeen = time.Now().Add(-time.Hour)
	_, err := safe.StateUpdateWithConflicts(ctx, st, record.Metadata(), func(r *resources.AuthorityStatus) error {
		r.TypedSpec().Epoch = 5

		return nil
	})
	require.NoError(t, err)

	_, text = signal(false)
	assert.Empty(t, text, "the epoch is granted, but the report is from the old master")

	_, err = safe.StateUpdateWithConflicts(ctx, st, report.Metadata(), func(r *resources.NodeReport) error {
		r.TypedSpec().Report.Master.Epoch = 5

		return nil
	})
	require.NoError(t, err)

	c.epochSeen = time.Now().Add(-3 * time.Second)
	since, text := signal(false)
	first := c.lastSignal

	assert.Equal(t, "node n2 is active", text)
	assert.Equal(t, c.epochSeen, since, "silent since the epoch start")

	_, text = signal(false)
	assert.Empty(t, text, "a report must signal only once")

	since, text = signal(true)
	assert.Equal(t, "floating address moved", text)
	assert.Equal(t, first, since, "connections made since the first signal lead to the new master")

	_, err = safe.StateUpdateWithConflicts(ctx, st, local.Metadata(), func(r *resources.AddressStatus) error {
		r.TypedSpec().Epoch = 6

		return nil
	})
	require.NoError(t, err)

	c.lastSignal = time.Now().Add(-time.Hour)
	since, text = signal(false)
	assert.Equal(t, "floating address moved to this node", text)
	assert.Equal(t, minSilence, c.lastSignal.Sub(since))

	_, text = signal(false)
	assert.Empty(t, text)
}

func TestMACOfNeighborUpdate(t *testing.T) {
	floating := netip.MustParseAddr("10.0.0.100")
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}

	update := func(ip string, mac net.HardwareAddr, kind uint16, state int) netlink.NeighUpdate {
		return netlink.NeighUpdate{Type: kind, Neigh: netlink.Neigh{IP: net.ParseIP(ip), HardwareAddr: mac, State: state}}
	}

	for _, step := range []struct {
		name   string
		update netlink.NeighUpdate
		want   string
	}{
		{"reachable", update("10.0.0.100", mac, unix.RTM_NEWNEIGH, netlink.NUD_REACHABLE), "02:00:00:00:00:01"},
		{"stale", update("10.0.0.100", mac, unix.RTM_NEWNEIGH, netlink.NUD_STALE), "02:00:00:00:00:01"},
		{"another address", update("10.0.0.7", mac, unix.RTM_NEWNEIGH, netlink.NUD_STALE), ""},
		{"failed", update("10.0.0.100", nil, unix.RTM_NEWNEIGH, netlink.NUD_FAILED), ""},
		{"incomplete", update("10.0.0.100", nil, unix.RTM_NEWNEIGH, netlink.NUD_INCOMPLETE), ""},
		{"deleted", update("10.0.0.100", mac, unix.RTM_DELNEIGH, netlink.NUD_STALE), ""},
	} {
		assert.Equal(t, step.want, macOf(floating, step.update), step.name)
	}
}

// This test aborts a real loopback connection. It needs CAP_NET_ADMIN.
func TestAbortOutboundAbortsStaleConnection(t *testing.T) {
	netnstest.EnterWithLoopback(t)

	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)

	defer listener.Close()

	port := uint16(listener.Addr().(*net.TCPAddr).Port)

	conn, err := net.Dial("tcp4", listener.Addr().String())
	require.NoError(t, err)

	defer conn.Close()

	loopback := netip.MustParseAddr("127.0.0.1")

	count, err := HostSockets{}.AbortOutbound(loopback, []uint16{port}, time.Now().Add(-time.Hour))
	if err != nil {
		t.Skipf("sock_diag is unavailable: %v", err)
	}

	assert.Zero(t, count, "the connection has not been silent for an hour")

	count, err = HostSockets{}.AbortOutbound(loopback, []uint16{port + 1}, time.Now().Add(time.Hour))
	require.NoError(t, err)
	assert.Zero(t, count, "another port")

	count, err = HostSockets{}.AbortOutbound(loopback, []uint16{port}, time.Now().Add(time.Hour))
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EOPNOTSUPP) {
		t.Skipf("SOCK_DESTROY is unavailable: %v", err)
	}

	require.NoError(t, err)
	require.Equal(t, 1, count)

	_, err = conn.Read(make([]byte, 1))
	assert.ErrorIs(t, err, unix.ECONNABORTED)
}
