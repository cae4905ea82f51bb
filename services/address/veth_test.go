package address

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"antler/services/host/netnstest"
)

// vethPair is two network namespaces joined by a veth pair. The test's thread is in "node", which has the
// interface node0; "peer" has peer0.
type vethPair struct {
	node, peer netns.NsHandle
}

// newVethPair creates both namespaces and leaves the thread in the node's.
func newVethPair(t *testing.T) *vethPair {
	t.Helper()

	w := &vethPair{}
	w.peer = netnstest.Enter(t)
	w.node = netnstest.Enter(t)

	require.NoError(t, netlink.LinkAdd(&netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: "node0"}, PeerName: "peer0", PeerNamespace: netlink.NsFd(w.peer),
	}))

	w.configure(t, w.node, "node0", "10.77.0.1/24", "fd77::1/64")
	w.configure(t, w.peer, "peer0", "10.77.0.2/24", "fd77::2/64")
	// The kernel drops outgoing frames until it has detected the carrier.
	await(t, "carrier", func() bool { return w.up(t, w.node, "node0") && w.up(t, w.peer, "peer0") })

	return w
}

func (w *vethPair) up(t *testing.T, ns netns.NsHandle, name string) (up bool) {
	t.Helper()

	w.in(t, ns, func() {
		link, err := netlink.LinkByName(name)
		require.NoError(t, err)

		up = link.Attrs().OperState == netlink.OperUp
	})

	return up
}

func (w *vethPair) configure(t *testing.T, ns netns.NsHandle, name string, prefixes ...string) {
	t.Helper()

	w.in(t, ns, func() {
		link, err := netlink.LinkByName(name)
		require.NoError(t, err)

		for _, p := range prefixes {
			a, err := netlink.ParseAddr(p)
			require.NoError(t, err)

			a.Flags = unix.IFA_F_NODAD
			require.NoError(t, netlink.AddrAdd(link, a))
		}

		require.NoError(t, netlink.LinkSetUp(link))
	})
}

// in runs f in one of the two namespaces.
func (w *vethPair) in(t *testing.T, ns netns.NsHandle, f func()) {
	t.Helper()

	before, err := netns.Get()
	require.NoError(t, err)

	defer before.Close()

	require.NoError(t, netns.Set(ns))
	f()
	require.NoError(t, netns.Set(before))
}

// stale gives the peer a stale MAC address for addr, as if another node had held it before.
func (w *vethPair) stale(t *testing.T, addr netip.Addr) {
	t.Helper()

	w.in(t, w.peer, func() {
		link, err := netlink.LinkByName("peer0")
		require.NoError(t, err)
		require.NoError(t, netlink.NeighSet(&netlink.Neigh{
			LinkIndex: link.Attrs().Index, IP: addr.AsSlice(), State: netlink.NUD_STALE,
			HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 9},
		}))
	})
}

// neighbor returns the MAC address that the peer has cached for addr.
func (w *vethPair) neighbor(t *testing.T, addr netip.Addr) string {
	t.Helper()

	var mac string

	w.in(t, w.peer, func() {
		list, err := netlink.NeighList(0, netlink.FAMILY_ALL)
		require.NoError(t, err)

		for _, n := range list {
			if n.IP.Equal(addr.AsSlice()) {
				mac = n.HardwareAddr.String()
			}
		}
	})

	return mac
}

// mac returns the MAC address of an interface.
func (w *vethPair) mac(t *testing.T, ns netns.NsHandle, name string) net.HardwareAddr {
	t.Helper()

	var mac net.HardwareAddr

	w.in(t, ns, func() {
		link, err := netlink.LinkByName(name)
		require.NoError(t, err)

		mac = link.Attrs().HardwareAddr
	})

	return mac
}

// await polls until done returns true. testify's Eventually cannot be used: it polls from another thread, which
// is in another namespace.
func await(t *testing.T, what string, done func() bool) {
	t.Helper()

	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()

	for range 5000 {
		if done() {
			return
		}

		<-tick.C
	}

	t.Fatalf("timed out after 5 s waiting for %s", what)
}

func addresses(t *testing.T) string {
	t.Helper()

	all, err := listAddresses()
	require.NoError(t, err)

	var out []string
	for _, a := range all {
		out = append(out, a.prefix.String())
	}

	return strings.Join(out, " ")
}
