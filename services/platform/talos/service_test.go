package talos_test

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"antler/services/platform/talos"
	"antler/services/timing"
)

// fake is a Launcher whose antlerd exits on the signals in exitsOn.
type fake struct {
	fails int
	obeys []syscall.Signal
	// hasPrevious is true if an antlerd from an earlier run is running.
	before bool

	mu      sync.Mutex
	starts  int
	got     []syscall.Signal
	removed int
	left    int
	exited  chan int
	running chan struct{}
}

func newFake(obeys ...syscall.Signal) *fake {
	return &fake{obeys: obeys, exited: make(chan int, 1), running: make(chan struct{})}
}

func (f *fake) Start(context.Context) (talos.Daemon, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.starts++
	if f.starts <= f.fails {
		return nil, errors.New("connect to containerd: refused")
	}

	close(f.running)

	return f, nil
}

func (f *fake) Running(context.Context) (talos.Daemon, error) {
	if !f.before {
		return nil, nil
	}

	return f, nil
}

func (f *fake) Exited() <-chan int { return f.exited }

func (f *fake) Signal(_ context.Context, signal syscall.Signal) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.got = append(f.got, signal)

	for _, obeyed := range f.obeys {
		if signal == obeyed {
			f.exited <- 0
		}
	}

	return nil
}

func (f *fake) Remove(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.removed++

	return nil
}

func (f *fake) Leave() error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.left++

	return nil
}

func service(node talos.Node) *talos.Service {
	return &talos.Service{
		Node: node, Logger: zap.NewNop(), GoesDown: func(context.Context) bool { return true },
		Judge:   func(context.Context) error { return nil },
		AskTime: time.Millisecond, StopTime: time.Millisecond, RemoveTime: time.Millisecond, RetryInterval: time.Millisecond,
		JudgeInterval: time.Millisecond, SecondThoughts: time.Millisecond,
	}
}

func TestServiceExitsWhenAntlerdExits(t *testing.T) {
	node := newFake()
	node.exited <- 78

	require.ErrorContains(t, service(node).Run(t.Context()), "antlerd exited with code 78")
	require.Equal(t, 1, node.removed)
	require.Empty(t, node.got)
}

func TestServiceRetriesUntilContainerdIsUp(t *testing.T) {
	node := newFake()
	node.fails = 3
	node.exited <- 0

	require.Error(t, service(node).Run(t.Context()))
	require.Equal(t, 4, node.starts)
}

// runAndStop runs the service, stops it once antlerd has started, and returns the result.
func stopped(t *testing.T, s *talos.Service, node *fake) error {
	t.Helper()

	ctx, stop := context.WithCancel(t.Context())

	go func() {
		<-node.running
		stop()
	}()

	return s.Run(ctx)
}

func TestHostShutdownTerminatesAntlerd(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	s := service(node)
	s.StopTime = time.Hour

	require.NoError(t, stopped(t, s, node))
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.got)
	require.Equal(t, 1, node.removed)
}

// antlerd must finish its handover to leave the node in a clean state.
func TestStopTimeoutDoesNotKillAntlerd(t *testing.T) {
	node := newFake()

	require.ErrorContains(t, stopped(t, service(node), node), "antlerd has not exited after 1ms and is still shutting down")
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.got)
	require.Zero(t, node.removed)
	require.Equal(t, 1, node.left)
}

func TestServiceRestartLeavesAntlerdRunning(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	s := service(node)
	s.AskTime, s.StopTime = time.Hour, time.Hour
	s.GoesDown = func(ctx context.Context) bool { return ctx.Err() != nil }

	require.NoError(t, stopped(t, s, node))
	require.Empty(t, node.got)
	require.Zero(t, node.removed)
	require.Equal(t, 1, node.left)
}

func TestStopWhileContainerdIsDown(t *testing.T) {
	node := newFake()
	node.fails = 1 << 30

	ctx, stop := context.WithCancel(t.Context())
	stop()

	require.ErrorContains(t, service(node).Run(ctx), "the service was stopped before antlerd started")
}

// runWithInvalidConfig runs a service with an invalid configuration, stops it at the second validation, and returns
// the result.
func refused(t *testing.T, s *talos.Service) error {
	t.Helper()

	ctx, stop := context.WithCancel(t.Context())
	judged := 0

	s.Judge = func(context.Context) error {
		judged++
		if judged == 2 {
			stop()
		}

		return errors.New("node.name: n1 is not the host name")
	}

	return s.Run(ctx)
}

func TestInvalidConfigHostShutdownTerminatesPreviousAntlerd(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	node.before = true
	s := service(node)
	s.StopTime = time.Hour

	require.NoError(t, refused(t, s))
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.got)
	require.Zero(t, node.starts)
}

func TestInvalidConfigServiceRestartKeepsPreviousAntlerd(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	node.before = true
	s := service(node)
	s.GoesDown = func(context.Context) bool { return false }

	require.NoError(t, refused(t, s))
	require.Empty(t, node.got)
	require.Equal(t, 1, node.left)
}

func TestCorrectedConfigStartsAntlerd(t *testing.T) {
	node := newFake()
	node.before = true
	s := service(node)
	judged := 0

	s.Judge = func(context.Context) error {
		judged++
		if judged < 3 {
			return errors.New("node.name: n1 is not the host name")
		}

		node.exited <- 1 // the new antlerd exits, so that Run returns

		return nil
	}

	require.ErrorContains(t, s.Run(t.Context()), "antlerd exited with code 1")
	require.Equal(t, 1, node.starts)
	require.Equal(t, 1, node.left, "the service must detach from the previous antlerd")
}

func TestInvalidConfigWithoutAntlerdFailsService(t *testing.T) {
	node := newFake()
	s := service(node)
	wrong := errors.New("node.name: n1 is not the host name")
	s.Judge = func(context.Context) error { return wrong }

	require.ErrorIs(t, s.Run(t.Context()), wrong)
	require.Zero(t, node.starts)
}

func TestUnconfiguredServiceExitsCleanly(t *testing.T) {
	node := newFake()
	s := service(node)
	s.SecondThoughts = time.Hour
	s.Judge = func(context.Context) error { return talos.ErrUnconfigured }

	require.NoError(t, s.Run(t.Context()))
	require.Zero(t, node.starts)
}

// The service is stopped too early to start the new antlerd, or containerd is unavailable.
func TestStopBeforeStartTerminatesPreviousAntlerd(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	node.fails, node.before = 1<<30, true
	s := service(node)
	s.StopTime = time.Hour

	ctx, stop := context.WithCancel(t.Context())
	stop()

	require.ErrorContains(t, s.Run(ctx), "the service was stopped before antlerd started")
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.got)
}

// Talos sends the service SIGKILL 10 s after SIGTERM.
func TestShutdownTimeoutsFitTalosStopTimeout(t *testing.T) {
	require.Equal(t, 9*time.Second, talos.StopTime+talos.RemoveTime)
	require.Less(t, talos.AskTime, talos.StopTime)

	timing := timing.Default()
	require.Less(t, talos.SaveTime+timing.DrainTime+timing.ApplyTimeout, talos.HandOverTime, "the handover must have time for the quorum's reply")
	require.Less(t, talos.ContainerTime, talos.ContainersTime)
}

func TestSpecSharesHostNamespacesAndMounts(t *testing.T) {
	spec := talos.Spec("antlerd", []string{"/usr/bin/antlerd"}, "/var/lib/kubelet")

	require.Len(t, spec.Linux.Namespaces, 1, "only the mount namespace may be separate")
	require.NotContains(t, spec.Process.Capabilities.Bounding, "CAP_SYS_MODULE", "Talos grants this capability to no process")
	require.Contains(t, spec.Process.Capabilities.Bounding, "CAP_SYS_ADMIN")

	shared := map[string]bool{}
	for _, m := range spec.Mounts {
		for _, option := range m.Options {
			shared[m.Destination] = shared[m.Destination] || option == "rshared"
		}
	}

	require.True(t, shared["/var/lib/antler"], "mounts must propagate to the host and to pods")
	require.True(t, shared["/var/lib/kubelet"])
	require.Equal(t, "/usr/local/lib/containers/antler/usr/lib/antler/rootfs", talos.Places().RootFS)
}
