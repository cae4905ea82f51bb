package traffic

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"antler/services/host/netnstest"
)

// The floating addresses of the nftables tests.
var (
	floating4 = netip.MustParseAddr("10.77.0.100")
	floating6 = netip.MustParseAddr("fd77::100")
)

// enterActiveNode moves the test into a new network namespace that has a node address and floating4.
func enterActiveNode(t *testing.T) {
	t.Helper()
	netnstest.Enter(t)

	lo, err := netlink.LinkByName("lo")
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetUp(lo))

	for _, prefix := range []string{"10.77.0.1/24", "10.77.0.100/24"} {
		addr, err := netlink.ParseAddr(prefix)
		require.NoError(t, err)
		require.NoError(t, netlink.AddrAdd(lo, addr))
	}
}

// Without a listener, a SYN to a MooseFS port is ignored, while a SYN to any other port is refused.
func TestClientGate(t *testing.T) {
	enterActiveNode(t)

	gate := ClientGate{Floating: []netip.Addr{floating4, floating6}, FirstPort: 9419, LastPort: 9421, RequestPort: 9421}

	err := gate.Allow()
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("this kernel has no nftables")
	}

	require.NoError(t, err)
	require.NoError(t, gate.Allow(), "Allow must be idempotent")

	dial := func(address string) error {
		conn, err := net.DialTimeout("tcp", address, 200*time.Millisecond)
		if err == nil {
			conn.Close()
		}

		return err
	}

	for _, address := range []string{"10.77.0.100:9419", "10.77.0.100:9421"} {
		require.ErrorContains(t, dial(address), "i/o timeout", address)
	}

	for _, address := range []string{"10.77.0.100:9418", "10.77.0.100:9422", "10.77.0.1:9421"} {
		require.ErrorIs(t, dial(address), unix.ECONNREFUSED, address)
	}

	// With a listener, connections work normally, and an abort reaches the peer.
	listener, err := net.Listen("tcp", "10.77.0.100:9421")
	require.NoError(t, err)

	defer listener.Close()

	client, err := net.Dial("tcp", "10.77.0.100:9421")
	require.NoError(t, err)

	defer client.Close()

	server, err := listener.Accept()
	require.NoError(t, err)

	// DropRequests accepts connections but drops requests.
	require.NoError(t, gate.DropRequests())

	early, err := net.DialTimeout("tcp", "10.77.0.100:9421", time.Second)
	require.NoError(t, err)

	defer early.Close()

	held, err := listener.Accept()
	require.NoError(t, err)

	defer held.Close()

	_, err = early.Write([]byte{3})
	require.NoError(t, err)
	require.NoError(t, held.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	_, err = held.Read(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)

	require.NoError(t, gate.Allow())
	require.NoError(t, held.SetReadDeadline(time.Now().Add(5*time.Second)))
	_, err = held.Read(make([]byte, 1))
	require.NoError(t, err, "TCP must retransmit the request")

	// DropAll drops requests but lets responses out. After Allow, TCP retransmits the requests.
	require.NoError(t, gate.DropAll())

	_, err = client.Write([]byte{1})
	require.NoError(t, err)
	_, err = server.Write([]byte{2})
	require.NoError(t, err)

	answer := make([]byte, 1)
	require.NoError(t, client.SetReadDeadline(time.Now().Add(5*time.Second)))
	_, err = client.Read(answer)
	require.NoError(t, err)
	require.Equal(t, []byte{2}, answer)

	require.NoError(t, server.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	_, err = server.Read(answer)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)

	require.NoError(t, gate.Allow())
	require.NoError(t, server.SetReadDeadline(time.Now().Add(5*time.Second)))
	_, err = server.Read(answer)
	require.NoError(t, err)
	require.Equal(t, []byte{1}, answer)

	require.NoError(t, server.(*net.TCPConn).SetLinger(0))
	require.NoError(t, server.Close())

	require.NoError(t, client.SetReadDeadline(time.Now().Add(5*time.Second)))
	_, err = client.Read(make([]byte, 1))
	require.ErrorIs(t, err, unix.ECONNRESET)
}
