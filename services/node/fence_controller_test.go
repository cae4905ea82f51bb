package node_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/node"
)

// machine is a fake node on which mfsmaster runs as PID 7 and cannot be stopped.
type machine struct {
	until   func() time.Time
	guarded func() (time.Time, bool)
	// resetErr is returned by every attempt to reset the machine.
	resetErr   error
	events     chan string
	reset, fed chan struct{}
}

// Emit implements events.Emitter. It never blocks.
func (m *machine) Emit(kind events.Kind, _ uint64, _ string) { _ = signal(m.events, string(kind)) }

// run starts the controller on a node whose StatusController hangs, so the resource always shows a valid lease.
func (m *machine) run(t *testing.T) {
	t.Helper()

	m.events, m.reset, m.fed = make(chan string, 9), make(chan struct{}, 9), make(chan struct{}, 9)

	st := state.WrapCore(namespaced.NewState(inmem.Build))
	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)
	require.NoError(t, rt.RegisterController(&node.FenceController{
		Master: "mfsmaster", MayRunUntil: m.until, GuardedUntil: m.guard, Deadline: 30 * time.Millisecond, EventDelay: time.Millisecond, FeedInterval: 20 * time.Millisecond,
		Feed:  func() error { return signal(m.fed, struct{}{}) },
		Reset: func() error { return errors.Join(signal(m.reset, struct{}{}), m.resetErr) }, Events: m, Now: time.Now, CanAnswer: func(pid int) bool { return pid == 7 },
	}))

	stale := resources.NewAuthorityStatus()
	stale.TypedSpec().LeaseValid = true
	require.NoError(t, st.Create(t.Context(), stale))

	master := resources.NewContainerStatus("mfsmaster")
	master.TypedSpec().PID = 7
	require.NoError(t, st.Create(t.Context(), master))

	ctx, cancel := context.WithCancel(context.Background())

	var wg sync.WaitGroup

	wg.Go(func() { _ = rt.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
}

// guard implements GuardedUntil. By default the node has no guard.
func (m *machine) guard() (time.Time, bool) {
	if m.guarded == nil {
		return time.Time{}, false
	}

	return m.guarded()
}

// signal sends the value, or drops it if the channel is full.
func signal[T any](to chan<- T, what T) error {
	select {
	case to <- what:
	default:
	}

	return nil
}

func TestFenceOnLeaseExpiryDespiteStaleResource(t *testing.T) {
	end := time.Now().Add(50 * time.Millisecond)
	m := &machine{until: func() time.Time { return end }}
	m.run(t)

	require.Equal(t, "node.fence", <-m.events)
	<-m.reset
	require.GreaterOrEqual(t, time.Since(end), 30*time.Millisecond)
}

func TestFenceOnGuardExpiry(t *testing.T) {
	due := time.Now().Add(50 * time.Millisecond)
	m := &machine{
		until:   func() time.Time { return time.Now().Add(time.Hour) },
		guarded: func() (time.Time, bool) { return due, true },
	}
	m.run(t)

	require.Equal(t, "node.fence", <-m.events)
	<-m.reset
	require.False(t, time.Now().Before(due))
}

func TestFailedResetStopsFeedingWatchdog(t *testing.T) {
	m := &machine{
		until:    func() time.Time { return time.Now().Add(time.Hour) },
		guarded:  func() (time.Time, bool) { return time.Time{}, true },
		resetErr: errReset,
	}
	m.run(t)

	<-m.reset

	select {
	case <-m.fed:
		require.Fail(t, "the watchdog was fed")
	case <-time.After(100 * time.Millisecond): // five feed intervals
	}
}

var errReset = errors.New("sysrq is unavailable")

func TestBlockedAuthorityStopsFeedingWatchdog(t *testing.T) {
	requested, hangs := make(chan struct{}, 9), make(chan struct{})
	m := &machine{until: func() time.Time {
		_ = signal(requested, struct{}{})
		<-hangs

		return time.Time{}
	}}
	m.run(t)
	t.Cleanup(func() { close(hangs) })

	<-requested

	select {
	case <-m.fed:
		require.Fail(t, "the watchdog was fed")
	case <-time.After(100 * time.Millisecond): // five feed intervals
	}
}
