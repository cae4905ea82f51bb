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
	startFailures int
	exitsOn       []syscall.Signal
	// hasPrevious is true if an antlerd from an earlier run is running.
	hasPrevious bool

	mu       sync.Mutex
	starts   int
	signals  []syscall.Signal
	removed  int
	detached int
	exited   chan int
	running  chan struct{}
}

func newFake(obeys ...syscall.Signal) *fake {
	return &fake{exitsOn: obeys, exited: make(chan int, 1), running: make(chan struct{})}
}

func (f *fake) Start(context.Context) (talos.Daemon, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.starts++
	if f.starts <= f.startFailures {
		return nil, errors.New("connect to containerd: refused")
	}

	close(f.running)

	return f, nil
}

func (f *fake) Running(context.Context) (talos.Daemon, error) {
	if !f.hasPrevious {
		return nil, nil
	}

	return f, nil
}

func (f *fake) Exited() <-chan int { return f.exited }

func (f *fake) Signal(_ context.Context, signal syscall.Signal) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.signals = append(f.signals, signal)

	for _, obeyed := range f.exitsOn {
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

func (f *fake) Detach() error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.detached++

	return nil
}

func service(node talos.Launcher) *talos.Service {
	return &talos.Service{
		Launcher: node, Logger: zap.NewNop(), HostShuttingDown: func(context.Context) bool { return true },
		Validate:     func(context.Context) error { return nil },
		StageTimeout: time.Millisecond, StopTimeout: time.Millisecond, RemoveTimeout: time.Millisecond, RetryInterval: time.Millisecond,
		ValidateInterval: time.Millisecond, ConfigErrorExitDelay: time.Millisecond,
	}
}

func TestServiceExitsWhenAntlerdExits(t *testing.T) {
	node := newFake()
	node.exited <- 78

	require.ErrorContains(t, service(node).Run(t.Context()), "antlerd exited with code 78")
	require.Equal(t, 1, node.removed)
	require.Empty(t, node.signals)
}

func TestServiceRetriesUntilContainerdIsUp(t *testing.T) {
	node := newFake()
	node.startFailures = 3
	node.exited <- 0

	require.Error(t, service(node).Run(t.Context()))
	require.Equal(t, 4, node.starts)
}

// runAndStop runs the service, stops it once antlerd has started, and returns the result.
func runAndStop(t *testing.T, s *talos.Service, node *fake) error {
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
	s.StopTimeout = time.Hour

	require.NoError(t, runAndStop(t, s, node))
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.signals)
	require.Equal(t, 1, node.removed)
}

// antlerd must finish its handover to leave the node in a clean state.
func TestStopTimeoutDoesNotKillAntlerd(t *testing.T) {
	node := newFake()

	require.ErrorContains(t, runAndStop(t, service(node), node), "antlerd has not exited after 1ms and is still shutting down")
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.signals)
	require.Zero(t, node.removed)
	require.Equal(t, 1, node.detached)
}

func TestServiceRestartLeavesAntlerdRunning(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	s := service(node)
	s.StageTimeout, s.StopTimeout = time.Hour, time.Hour
	s.HostShuttingDown = func(ctx context.Context) bool { return ctx.Err() != nil }

	require.NoError(t, runAndStop(t, s, node))
	require.Empty(t, node.signals)
	require.Zero(t, node.removed)
	require.Equal(t, 1, node.detached)
}

func TestStopWhileContainerdIsDown(t *testing.T) {
	node := newFake()
	node.startFailures = 1 << 30

	ctx, stop := context.WithCancel(t.Context())
	stop()

	require.ErrorContains(t, service(node).Run(ctx), "the service was stopped before antlerd started")
}

// runWithInvalidConfig runs a service with an invalid configuration, stops it at the second validation, and returns
// the result.
func runWithInvalidConfig(t *testing.T, s *talos.Service) error {
	t.Helper()

	ctx, stop := context.WithCancel(t.Context())
	validations := 0

	s.Validate = func(context.Context) error {
		validations++
		if validations == 2 {
			stop()
		}

		return errors.New("node.name: n1 is not the host name")
	}

	return s.Run(ctx)
}

func TestInvalidConfigHostShutdownTerminatesPreviousAntlerd(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	node.hasPrevious = true
	s := service(node)
	s.StopTimeout = time.Hour

	require.NoError(t, runWithInvalidConfig(t, s))
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.signals)
	require.Zero(t, node.starts)
}

func TestInvalidConfigServiceRestartKeepsPreviousAntlerd(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	node.hasPrevious = true
	s := service(node)
	s.HostShuttingDown = func(context.Context) bool { return false }

	require.NoError(t, runWithInvalidConfig(t, s))
	require.Empty(t, node.signals)
	require.Equal(t, 1, node.detached)
}

func TestCorrectedConfigStartsAntlerd(t *testing.T) {
	node := newFake()
	node.hasPrevious = true
	s := service(node)
	validations := 0

	s.Validate = func(context.Context) error {
		validations++
		if validations < 3 {
			return errors.New("node.name: n1 is not the host name")
		}

		node.exited <- 1 // the new antlerd exits, so that Run returns

		return nil
	}

	require.ErrorContains(t, s.Run(t.Context()), "antlerd exited with code 1")
	require.Equal(t, 1, node.starts)
	require.Equal(t, 1, node.detached, "the service must detach from the previous antlerd")
}

func TestInvalidConfigWithoutAntlerdFailsService(t *testing.T) {
	node := newFake()
	s := service(node)
	invalid := errors.New("node.name: n1 is not the host name")
	s.Validate = func(context.Context) error { return invalid }

	require.ErrorIs(t, s.Run(t.Context()), invalid)
	require.Zero(t, node.starts)
}

func TestUnconfiguredServiceExitsCleanly(t *testing.T) {
	node := newFake()
	s := service(node)
	s.ConfigErrorExitDelay = time.Hour
	s.Validate = func(context.Context) error { return talos.ErrUnconfigured }

	require.NoError(t, s.Run(t.Context()))
	require.Zero(t, node.starts)
}

// The service is stopped too early to start the new antlerd, or containerd is unavailable.
func TestStopBeforeStartTerminatesPreviousAntlerd(t *testing.T) {
	node := newFake(syscall.SIGTERM)
	node.startFailures, node.hasPrevious = 1<<30, true
	s := service(node)
	s.StopTimeout = time.Hour

	ctx, stop := context.WithCancel(t.Context())
	stop()

	require.ErrorContains(t, s.Run(ctx), "the service was stopped before antlerd started")
	require.Equal(t, []syscall.Signal{syscall.SIGTERM}, node.signals)
}

// Talos sends the service SIGKILL 10 s after SIGTERM.
func TestShutdownTimeoutsFitTalosStopTimeout(t *testing.T) {
	require.Equal(t, 9*time.Second, talos.StopTimeout+talos.RemoveTimeout)
	require.Less(t, talos.StageTimeout, talos.StopTimeout)

	timing := timing.Default()
	require.Less(t, talos.SaveTimeout+timing.DrainTime+timing.ApplyTimeout, talos.HandoverTimeout, "the handover must have time for the quorum's reply")
	require.Less(t, talos.ContainerTimeout, talos.ContainersTimeout)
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
	require.Equal(t, "/usr/local/lib/containers/antler/usr/lib/antler/rootfs", talos.Paths().RootFS)
}
