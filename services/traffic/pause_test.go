package traffic

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// client holds both ends of a connection to the test's master.
type client struct{ local, master net.Conn }

func dialMaster(t *testing.T, listener net.Listener) client {
	t.Helper()

	near, err := net.DialTimeout("tcp", listener.Addr().String(), time.Second)
	require.NoError(t, err)
	t.Cleanup(func() { _ = near.Close() })

	far, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = far.Close() })

	return client{near, far}
}

func (c client) port() uint16 { return netip.MustParseAddrPort(c.local.LocalAddr().String()).Port() }

func (c client) send() error {
	_, err := c.local.Write([]byte{1})

	return err
}

// receive returns os.ErrDeadlineExceeded unless a request reaches the master within the timeout.
func (c client) receive(timeout time.Duration) error {
	err := c.master.SetReadDeadline(time.Now().Add(timeout))
	if err == nil {
		_, err = c.master.Read(make([]byte, 1))
	}

	return err
}

// newPauseFixture starts a fake master with two clients.
func newPauseFixture(t *testing.T) (pause Pause, exempt, others client) {
	t.Helper()
	enterActiveNode(t)

	pause = Pause{Floating: []netip.Addr{floating4, floating6}, RequestPort: 9421}

	err := pause.End()
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("this kernel has no nftables")
	}

	require.NoError(t, err, "End must succeed without a pause")

	listener, err := net.Listen("tcp", netip.AddrPortFrom(floating4, 9421).String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	return pause, dialMaster(t, listener), dialMaster(t, listener)
}

// The requests of all clients but one are delayed, and none is lost.
func TestPauseDelaysOtherClients(t *testing.T) {
	pause, exempt, others := newPauseFixture(t)

	require.NoError(t, pause.During(t.Context(), exempt.port(), func() error {
		assert.NoError(t, errors.Join(exempt.send(), others.send()))
		assert.NoError(t, exempt.receive(5*time.Second))
		assert.ErrorIs(t, others.receive(100*time.Millisecond), os.ErrDeadlineExceeded)

		return nil
	}))
	require.NoError(t, others.receive(5*time.Second), "TCP must retransmit the request")
}

// The exempt client has reconnected from another port, so the callback blocks until the pause ends.
func TestPauseEndsOnCancelWhileCallbackIsBlocked(t *testing.T) {
	pause, before, reconnected := newPauseFixture(t)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	err := pause.During(ctx, before.port(), func() error {
		assert.NoError(t, reconnected.send())
		cancel()
		assert.NoError(t, reconnected.receive(5*time.Second))

		return nil
	})
	require.ErrorIs(t, err, context.Canceled, "a snapshot that outlasts the pause is not consistent")
}
