package sockdiag_test

import (
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"antler/services/host/sockdiag"
)

func TestDestroyAbortsConnection(t *testing.T) {
	server := listen(t)
	accepted := connect(t, server)

	require.True(t, destroy(t, listed(t, server, netlink.TCP_ESTABLISHED)))

	_, err := accepted.Read(make([]byte, 1))
	require.ErrorIs(t, err, unix.ECONNABORTED)
	connect(t, server)
}

func TestDestroyOfClosedConnectionKeepsListener(t *testing.T) {
	server := listen(t)
	accepted := connect(t, server)
	connection := listed(t, server, netlink.TCP_ESTABLISHED)

	// Closing with RST leaves no socket behind.
	require.NoError(t, accepted.SetLinger(0))
	require.NoError(t, accepted.Close())

	aborted := destroy(t, connection)

	connect(t, server)
	require.False(t, aborted)
}

func TestDestroySkipsListener(t *testing.T) {
	server := listen(t)

	require.False(t, destroy(t, listed(t, server, netlink.TCP_LISTEN)))
	connect(t, server)
}

func listen(t *testing.T) *net.TCPListener {
	t.Helper()

	// Use plain TCP, as MooseFS does. Go defaults to MPTCP, whose listeners the kernel never destroys.
	var plain net.ListenConfig
	plain.SetMultipathTCP(false)

	server, err := plain.Listen(t.Context(), "tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })

	return server.(*net.TCPListener)
}

// connect opens a connection and returns the server's end.
func connect(t *testing.T, server *net.TCPListener) *net.TCPConn {
	t.Helper()

	client, err := net.DialTCP("tcp4", nil, server.Addr().(*net.TCPAddr))
	require.NoError(t, err, "the server must still be listening")
	t.Cleanup(func() { _ = client.Close() })

	accepted, err := server.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { _ = accepted.Close() })

	return accepted
}

// listed returns the server's socket that is in the given state.
func listed(t *testing.T, server *net.TCPListener, state uint8) *netlink.Socket {
	t.Helper()

	all, err := netlink.SocketDiagTCP(unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		t.Skipf("sock_diag is unavailable: %v", err)
	}

	at := server.Addr().(*net.TCPAddr)
	i := slices.IndexFunc(all, func(s *netlink.Socket) bool {
		return s.State == state && s.ID.Source.Equal(at.IP) && int(s.ID.SourcePort) == at.Port
	})
	require.GreaterOrEqual(t, i, 0, "socket not listed by the kernel")

	return all[i]
}

func destroy(t *testing.T, socket *netlink.Socket) bool {
	t.Helper()

	aborted, err := sockdiag.Destroy(socket)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EOPNOTSUPP) {
		t.Skipf("SOCK_DESTROY is unavailable: %v", err)
	}

	require.NoError(t, err)

	return aborted
}
