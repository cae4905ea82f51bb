package traffic

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
)

// testConfig returns the configuration of n1 in a cluster of two nodes.
func testConfig() *config.Config {
	return &config.Config{
		Cluster: config.Cluster{
			Nodes: []config.Member{
				{Name: "n1", Address: netip.MustParseAddr("10.0.0.1")},
				{Name: "n2", Address: netip.MustParseAddr("10.77.0.1")},
			},
			Floating: []netip.Prefix{netip.MustParsePrefix("fd00::100/64"), netip.MustParsePrefix("10.0.0.100/24")},
		},
		Node: config.Node{Name: "n1"},
	}
}

// startControllers runs controllers on an in-memory state with testConfig until the test ends.
func startControllers(t *testing.T, controllers ...controller.Controller) (context.Context, state.State) {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	st := state.WrapCore(namespaced.NewState(inmem.Build))

	require.NoError(t, st.Create(ctx, resources.NewNodeConfig(testConfig())))

	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)

	for _, c := range controllers {
		require.NoError(t, rt.RegisterController(c))
	}

	done := make(chan error, 1)

	go func() { done <- rt.Run(ctx) }()

	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})

	return ctx, st
}

type recordedEvents struct {
	mu  sync.Mutex
	all []string
}

func (e *recordedEvents) Emit(kind events.Kind, _ uint64, message string) {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.all = append(e.all, string(kind)+": "+message)
}

func (e *recordedEvents) text() string {
	e.mu.Lock()
	defer e.mu.Unlock()

	return strings.Join(e.all, "\n")
}

// reader adapts a state.State to controller.Reader.
type reader struct{ state.State }

func (r reader) Get(ctx context.Context, p resource.Pointer, opts ...state.GetOption) (resource.Resource, error) {
	return r.State.Get(ctx, p, opts...)
}

func (r reader) List(ctx context.Context, k resource.Kind, opts ...state.ListOption) (resource.List, error) {
	return r.State.List(ctx, k, opts...)
}

func (r reader) ContextWithTeardown(ctx context.Context, p resource.Pointer) (context.Context, error) {
	return ctx, nil
}
