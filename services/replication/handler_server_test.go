package replication

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/resources"
	"antler/services/host/command"
	"antler/services/replication/drbd"
	"antler/services/replication/handler"
	"antler/services/timing"
)

func getenv(name string) string {
	return map[string]string{"DRBD_PEER_AF": "ipv4", "DRBD_PEER_ADDRESS": "10.0.0.2"}[name]
}

func newServer(t *testing.T, f Fencer) *HandlerServer {
	t.Helper()

	return &HandlerServer{
		Socket: filepath.Join(t.TempDir(), "drbd.sock"), Fencer: f, Logger: zaptest.NewLogger(t),
		Peer:     func(a netip.Addr) (string, bool) { return "n2", a == netip.MustParseAddr("10.0.0.2") },
		OnlyPeer: func() string { return "" }, secondary: true,
	}
}

func serve(t *testing.T, s *HandlerServer) (stop func()) {
	t.Helper()

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)

	go func() { done <- s.Run(ctx) }()

	stop = func() {
		cancel()
		require.NoError(t, <-done)
	}

	return stop
}

func TestHandlerReturnsQuorumAnswer(t *testing.T) {
	f := fakeFencer{make(chan error, 1)}
	server := newServer(t, f)

	defer serve(t, server)()

	f.answers <- nil

	assert.Equal(t, handler.Outdated, handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket))

	f.answers <- errors.New("epoch 3 is over")

	assert.Equal(t, handler.Refused, handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket))
}

// antlerd must resume the I/O of a primary that has lost its peer, so that the kernel does not have to.
func TestIOResumesBeforeHandlerAnswers(t *testing.T) {
	f := fakeFencer{make(chan error, 1)}
	server := newServer(t, f)
	server.SetSecondary(false)

	fake := newFakeDRBD(t)
	fake.suspended = suspendedPrimary()
	server.DRBD = drbd.Driver{Runner: fake, Config: filepath.Join(t.TempDir(), "meta.res"), Node: "n1", Module: moduleOf(t, resources.DRBD84)}

	content, err := server.DRBD.RenderConfig(specWith(func(*resources.ReplicaSpecSpec) {}), timing.Default())
	require.NoError(t, err)
	require.NoError(t, drbd.WriteConfig(server.DRBD.Config, content))

	defer serve(t, server)()

	f.answers <- errors.New("epoch 3 is over")

	assert.Equal(t, handler.Refused, handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket))

	assert.Equal(t, []string{cmdStatistics, cmdDisconnect}, fake.commands())

	f.answers <- nil

	// The disconnect makes the kernel call the handler again.
	fake.refuse[cmdDisconnect] = []error{&command.Error{Code: 10, Output: "additional info from kernel: unknown connection"}}

	assert.Equal(t, handler.Outdated, handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket))
	assert.Equal(t, []string{cmdStatistics, cmdDisconnect, cmdStatistics, cmdDisconnect, "resume-io 0"}, fake.commands())

	f.answers <- nil

	// A further call caused by the disconnect finds nothing left to do.
	fake.mu.Lock()
	fake.suspended = suspendedPrimary()
	fake.suspended[0] = strings.Replace(fake.suspended[0], "fencing", "no", 1)
	fake.mu.Unlock()

	assert.Equal(t, handler.Outdated, handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket))
	assert.Equal(t, []string{cmdStatistics, cmdDisconnect, cmdStatistics, cmdDisconnect, "resume-io 0", cmdStatistics}, fake.commands())
}

func TestHandlerRefusesUnknownPeerOrResource(t *testing.T) {
	f := fakeFencer{make(chan error, 1)}
	server := newServer(t, f)

	defer serve(t, server)()

	f.answers <- nil

	stranger := func(string) string { return "10.0.0.9" }
	assert.Equal(t, handler.Refused, handler.Main([]string{"fence-peer", "meta"}, stranger, server.Socket))
	assert.Equal(t, handler.Refused, handler.Main([]string{"fence-peer", "other"}, getenv, server.Socket))
	assert.Len(t, f.answers, 1, "the quorum must not be asked")
}

// antlerd may restart at any moment. The handler waits for the next one.
func TestHandlerRetriesAcrossRestart(t *testing.T) {
	f := fakeFencer{make(chan error)}
	server := newServer(t, f)
	stop := serve(t, server)
	code := make(chan int, 1)

	go func() { code <- handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket) }()

	require.Eventually(t, server.Fencing, 10*time.Second, time.Millisecond)
	stop()
	assert.Empty(t, code, "an exiting antlerd must not answer")

	defer serve(t, server)()

	f.answers <- nil

	assert.Equal(t, handler.Outdated, <-code)
}

func TestListenReplacesStaleSocket(t *testing.T) {
	server := newServer(t, fakeFencer{})

	listener, err := server.listen(t.Context())
	require.NoError(t, err)
	require.NoError(t, listener.Close())

	// Leave a stale socket, as a killed antlerd does.
	left, err := net.Listen("unix", server.Socket)
	require.NoError(t, err)
	left.(*net.UnixListener).SetUnlinkOnClose(false)
	require.NoError(t, left.Close())

	listener, err = server.listen(t.Context())
	require.NoError(t, err)
	require.NoError(t, listener.Close())
}

// While this node is being forced out of the primary role, it must not outdate its peer.
func TestSetRefusingFailsRequests(t *testing.T) {
	f := fakeFencer{make(chan error, 1)}
	server := newServer(t, f)

	defer serve(t, server)()

	code := make(chan int, 1)

	go func() { code <- handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket) }()

	require.Eventually(t, server.Fencing, 10*time.Second, time.Millisecond)
	server.SetRefusing(true)
	assert.Equal(t, handler.Refused, <-code, "the request in progress must be refused")

	f.answers <- nil

	assert.Equal(t, handler.Refused, handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket))
	require.Eventually(t, func() bool { return !server.Fencing() }, 10*time.Second, time.Millisecond)

	server.SetRefusing(false)
	assert.Equal(t, handler.Outdated, handler.Main([]string{"fence-peer", "meta"}, getenv, server.Socket))
}
