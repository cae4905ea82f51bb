package address

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// The floating addresses of these tests.
var (
	floating4 = netip.MustParseAddr("10.77.0.100")
	floating6 = netip.MustParseAddr("fd77::100")
)

// anyFloating matches both floating addresses, but not the random link-local address, which may end in 100 too.
const anyFloating = `(10\.77\.0\.100|fd77::100)/`

func ignore(net.HardwareAddr) {}

func TestKernelAddsAndRemovesAddress(t *testing.T) {
	newVethPair(t)

	k := Kernel{}
	for _, addr := range []netip.Addr{floating4, floating6} {
		link, err := k.Add(addr)
		require.NoError(t, err)
		require.Equal(t, "node0", link)

		again, err := k.Add(addr)
		require.NoError(t, err, "Add must be idempotent")
		require.Equal(t, "node0", again)
	}

	require.Contains(t, addresses(t), "10.77.0.100/24", "a secondary address needs the network's prefix length")
	require.Contains(t, addresses(t), "fd77::100/64")

	left, err := k.Managed()
	require.NoError(t, err)
	require.ElementsMatch(t, []netip.Addr{floating4, floating6}, left, "only floating addresses are managed")

	for _, addr := range left {
		require.NoError(t, k.Remove(addr))
		require.NoError(t, k.Remove(addr), "Remove must be idempotent")
	}

	require.NotRegexp(t, anyFloating, addresses(t))
	require.Contains(t, addresses(t), "10.77.0.1/24")
}

// The kernel removes the address if antlerd does not.
func TestAddressLifetimeFollowsLease(t *testing.T) {
	newVethPair(t)

	refresher := NewLifetimeRefresher([]netip.Addr{floating4, floating6})
	refresher.SetLeaseExpiry(time.Now().Add(10 * time.Second))
	require.NoError(t, refresher.Refresh())
	require.NotRegexp(t, anyFloating, addresses(t), "Refresh must not add an address")

	for _, addr := range refresher.floating {
		_, err := Kernel{Lifetime: refresher}.Add(addr)
		require.NoError(t, err)
	}

	require.Equal(t, []int{11, 11}, lifetimes(t, refresher.floating), "the lifetime must be set by Add, in case antlerd hangs right after it")

	for _, lease := range []time.Duration{10 * time.Second, time.Minute, time.Hour} {
		refresher.SetLeaseExpiry(time.Now().Add(lease))
		require.NoError(t, refresher.Refresh())

		for _, seconds := range lifetimes(t, refresher.floating) {
			require.InDelta(t, lease.Seconds()+1, seconds, 1)
		}
	}

	routes, err := exec.CommandContext(t.Context(), "ip", "-6", "route", "show", "fd77::/64").CombinedOutput()
	require.NoError(t, err)
	require.Contains(t, string(routes), "node0")
	require.NotContains(t, string(routes), "expires", "the prefix route belongs to the node's own address and must not expire")

	// Another node may hold the address by now, and a stalled antlerd would not know.
	refresher.SetLeaseExpiry(time.Now())

	for _, addr := range refresher.floating {
		_, err := Kernel{Lifetime: refresher}.Add(addr)
		require.ErrorContains(t, err, "lease has expired")
	}
}

// lifetimes returns the valid lifetimes, in seconds, of addrs on node0. It checks that no other address expires.
func lifetimes(t *testing.T, addrs []netip.Addr) []int {
	t.Helper()

	link, err := netlink.LinkByName("node0")
	require.NoError(t, err)

	found, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	require.NoError(t, err)

	var seconds []int

	for _, a := range found {
		addr, _ := netip.AddrFromSlice(a.IP)

		if slices.Contains(addrs, addr.Unmap()) {
			seconds = append(seconds, a.ValidLft)
		} else {
			require.Greater(t, a.ValidLft, 1<<30, a)
		}
	}

	return seconds
}

func TestFloatingAddressIsNeverTheSource(t *testing.T) {
	newVethPair(t)

	for _, addr := range []netip.Addr{floating4, floating6} {
		_, err := Kernel{}.Add(addr)
		require.NoError(t, err)
	}

	for to, want := range map[string]string{
		"10.77.0.2:9": "10.77.0.1", "[fd77::2]:9": "fd77::1",
		// A client on the active node itself.
		"10.77.0.100:9": "10.77.0.1",
	} {
		conn, err := net.Dial("udp", to)
		require.NoError(t, err)

		from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		require.Equal(t, want, from.String(), "source address for %s", to)
		conn.Close()
	}
}

func TestWatchReportsChanges(t *testing.T) {
	for name, change := range map[string]func() error{
		"address": func() error {
			link, err := netlink.LinkByName("lo")

			return errors.Join(err, netlink.AddrAdd(link, &netlink.Addr{IPNet: netlink.NewIPNet(floating4.AsSlice())}))
		},
		"interface": func() error {
			link, err := netlink.LinkByName("lo")

			return errors.Join(err, netlink.LinkSetAlias(link, "another"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			newVethPair(t)

			// Use an empty namespace, in which nothing else causes notifications.
			quiet, err := netns.New()
			require.NoError(t, err)

			defer quiet.Close()

			// The kernel sends no notifications for an interface that stays down.
			lo, err := netlink.LinkByName("lo")
			require.NoError(t, err)
			require.NoError(t, netlink.LinkSetUp(lo))

			ctx, cancel := context.WithCancel(t.Context())
			changed, done := make(chan struct{}, 1), make(chan struct{})

			go func() {
				defer close(done)

				// The thread is never unlocked, so it exits with the goroutine.
				runtime.LockOSThread()

				if netns.Set(quiet) == nil {
					watchOnce(ctx, changed)
				}
			}()

			expect := func(what string) {
				select {
				case <-changed:
				case <-done:
					t.Fatalf("the watch exited before %s", what)
				case <-time.After(5 * time.Second):
					t.Fatalf("timed out after 5 s waiting for %s", what)
				}
			}

			expect("the initial notification")
			require.NoError(t, change())
			expect("the change")

			cancel()
			<-done
		})
	}
}

func TestKernelRejectsAddressOutsideLocalNetworks(t *testing.T) {
	newVethPair(t)

	_, err := Kernel{}.Add(netip.MustParseAddr("192.0.2.7"))
	require.ErrorContains(t, err, "192.0.2.7")
	require.ErrorContains(t, err, "outside every local network")
	require.ErrorContains(t, err, "node0 10.77.0.1/24")
}

func TestAnnouncementUpdatesNeighborCache(t *testing.T) {
	w := newVethPair(t)

	for _, addr := range []netip.Addr{floating4, floating6} {
		w.stale(t, addr)

		link, err := Kernel{}.Add(addr)
		require.NoError(t, err)

		announcer, err := Kernel{}.NewAnnouncer(link, addr, ignore)
		require.NoError(t, err)
		require.NoError(t, announcer.Announce())

		// A veth delivers on the sender's CPU, but not necessarily before the send returns.
		mine := w.mac(t, w.node, "node0").String()
		await(t, "the neighbor cache entry for "+addr.String(), func() bool { return w.neighbor(t, addr) == mine })
		require.NoError(t, announcer.Close())
	}
}

func TestAnnouncementSendsRequestReplyAndProbe(t *testing.T) {
	w := newVethPair(t)

	var peer *packet.Conn

	w.in(t, w.peer, func() {
		ifi, err := net.InterfaceByName("peer0")
		require.NoError(t, err)

		peer, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ARP, nil)
		require.NoError(t, err)
	})
	defer peer.Close()

	link, err := Kernel{}.Add(floating4)
	require.NoError(t, err)

	announcer, err := Kernel{}.NewAnnouncer(link, floating4, ignore)
	require.NoError(t, err)

	defer announcer.Close()

	require.NoError(t, announcer.Announce())
	require.NoError(t, peer.SetReadDeadline(time.Now().Add(2*time.Second)))

	seen := map[string]bool{}
	frame := make([]byte, 256)

	for range 3 {
		n, _, err := peer.ReadFrom(frame)
		require.NoError(t, err, "after %v", seen)

		seen[describeARP(frame[:n])] = true
	}

	require.Equal(t, map[string]bool{
		"request from 10.77.0.100": true, "reply from 10.77.0.100": true, "request from 0.0.0.0": true,
	}, seen)
}

func describeARP(frame []byte) string {
	op := map[uint16]string{1: "request", 2: "reply"}[binary.BigEndian.Uint16(frame[etherHeader+6:])]
	from, _ := netip.AddrFromSlice(frame[arpSenderIP : arpSenderIP+4])

	return op + " from " + from.String()
}

func TestConflictingHostIsDetected(t *testing.T) {
	w := newVethPair(t)

	// The peer has both addresses too.
	w.configure(t, w.peer, "peer0", "10.77.0.100/24", "fd77::100/64")

	for _, addr := range []netip.Addr{floating4, floating6} {
		link, err := Kernel{}.Add(addr)
		require.NoError(t, err)

		claims := make(chan net.HardwareAddr, 16)
		announcer, err := Kernel{}.NewAnnouncer(link, addr, func(mac net.HardwareAddr) { claims <- mac })
		require.NoError(t, err)

		require.Equal(t, w.mac(t, w.peer, "peer0"), awaitClaim(t, announcer, claims), "conflicting host for %s", addr)

		require.NoError(t, announcer.Close())
	}
}

// awaitClaim repeats the announcement, as the controller does, until another host claims the address. A peer whose
// link has just come up misses the first one.
func awaitClaim(t *testing.T, announcer Announcer, claims <-chan net.HardwareAddr) net.HardwareAddr {
	t.Helper()

	retry := time.NewTicker(100 * time.Millisecond)
	defer retry.Stop()

	timeout := time.After(5 * time.Second)

	for {
		require.NoError(t, announcer.Announce())

		select {
		case mac := <-claims:
			return mac
		case <-retry.C:
		case <-timeout:
			require.Fail(t, "timed out waiting for a conflicting claim")
		}
	}
}

func TestOwnAnnouncementIsNotAConflict(t *testing.T) {
	newVethPair(t)

	for _, addr := range []netip.Addr{floating4, floating6} {
		link, err := Kernel{}.Add(addr)
		require.NoError(t, err)

		claims := make(chan net.HardwareAddr, 16)
		announcer, err := Kernel{}.NewAnnouncer(link, addr, func(mac net.HardwareAddr) { claims <- mac })
		require.NoError(t, err)
		require.NoError(t, announcer.Announce())
		require.NoError(t, announcer.Close())
		require.Empty(t, claims, "this node's own announcement of %s was reported as a conflict", addr)
	}
}

func TestRemoveAbortsConnections(t *testing.T) {
	w := newVethPair(t)

	_, err := Kernel{}.Add(floating4)
	require.NoError(t, err)

	listener, err := net.Listen("tcp", floating4.String()+":0")
	require.NoError(t, err)

	defer listener.Close()

	var client net.Conn

	w.in(t, w.peer, func() { client, err = net.Dial("tcp", listener.Addr().String()) })
	require.NoError(t, err)

	defer client.Close()

	server, err := listener.Accept()
	require.NoError(t, err)

	defer server.Close()

	require.NoError(t, Kernel{}.Remove(floating4))
	require.NoError(t, client.SetReadDeadline(time.Now().Add(5*time.Second)))

	_, err = client.Read(make([]byte, 1))
	require.ErrorIs(t, err, unix.ECONNRESET, "the client must be reset immediately")
}
