package traffic

import (
	"errors"
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// This test reads the SYN retransmission timeout from the kernel. It needs root.
func TestFastSYNShortensTimeoutOnMasterPorts(t *testing.T) {
	full, other := silentPort(t), silentPort(t)
	fastSYN := enableLoopbackFastSYN(t, masterPorts{first: full, last: full})

	assert.Equal(t, synInterval, synTimeout(t, full))
	assert.Equal(t, time.Second, synTimeout(t, other), "another port")

	require.NoError(t, fastSYN.Close())
	assert.Equal(t, time.Second, synTimeout(t, full), "Close must restore the default")
}

func TestFastSYNLimitsOnlyChunkserverConnectAttempts(t *testing.T) {
	limit := func(fd int) time.Duration {
		ms, err := unix.GetsockoptInt(fd, unix.SOL_TCP, unix.TCP_USER_TIMEOUT)
		require.NoError(t, err)

		return time.Duration(ms) * time.Millisecond
	}

	port, clients := listeningPort(t), silentPort(t)
	enableLoopbackFastSYN(t, masterPorts{first: port, last: port, chunkservers: port})
	enableLoopbackFastSYN(t, masterPorts{first: clients, last: clients})

	made := connect(t, port)
	assert.Eventually(t, func() bool { return limit(made) == 0 }, 5*time.Second, time.Millisecond)

	// The listener's queue is full now.
	connect(t, port)
	assert.Equal(t, chunkserverConnectTimeout, limit(connect(t, port)))
	assert.Zero(t, limit(connect(t, clients)), "a client must have no timeout: it would sleep for two seconds after one")
}

// enableLoopbackFastSYN enables fast SYN retransmission to loopback ports until the closer is closed or the test ends.
func enableLoopbackFastSYN(t *testing.T, ports masterPorts) io.Closer {
	t.Helper()

	fastSYN, err := attachFastSYN(mountRootCgroup(t), netip.MustParseAddr("127.0.0.1"), ports)
	if errors.Is(err, unix.EPERM) || errors.Is(err, ebpf.ErrNotSupported) || errors.Is(err, unix.ENOSYS) {
		t.Skipf("eBPF is unavailable: %v", err)
	}

	require.NoError(t, err)
	t.Cleanup(func() { _ = fastSYN.Close() })

	return fastSYN
}

// mountRootCgroup mounts the root cgroup for the test and returns the mount point.
func mountRootCgroup(t *testing.T) string {
	t.Helper()

	dir := t.TempDir()

	err := unix.Mount("cgroup2", dir, "cgroup2", 0, "")
	if err != nil {
		t.Skipf("cgroup2 is unavailable: %v", err)
	}

	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, 0)) })

	return dir
}

// listeningPort returns the port of a listener that never calls accept.
func listeningPort(t *testing.T) uint16 {
	t.Helper()

	listener := socket(t)
	require.NoError(t, unix.Bind(listener, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	require.NoError(t, unix.Listen(listener, 0))

	bound, err := unix.Getsockname(listener)
	require.NoError(t, err)

	return uint16(bound.(*unix.SockaddrInet4).Port)
}

// silentPort returns a port that ignores SYNs, because its listener's queue is full.
func silentPort(t *testing.T) uint16 {
	t.Helper()

	port := listeningPort(t)

	// The queue holds one connection more than the backlog.
	for range 2 {
		connect(t, port)
	}

	return port
}

func socket(t *testing.T) int {
	t.Helper()

	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = unix.Close(fd) })

	return fd
}

func connect(t *testing.T, port uint16) int {
	t.Helper()

	fd := socket(t)

	err := unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: int(port)})
	if !errors.Is(err, unix.EINPROGRESS) {
		require.NoError(t, err)
	}

	return fd
}

// synTimeout returns the SYN retransmission timeout of a new connection to the port.
func synTimeout(t *testing.T, port uint16) time.Duration {
	t.Helper()

	info, err := unix.GetsockoptTCPInfo(connect(t, port), unix.SOL_TCP, unix.TCP_INFO)
	require.NoError(t, err)
	require.EqualValues(t, 2, info.State, "SYN_SENT")

	return time.Duration(info.Rto) * time.Microsecond
}
