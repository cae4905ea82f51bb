package node_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/node"
)

// loaded is a Loader for which every module is already loaded.
type loaded struct{}

func (loaded) Load(context.Context, string, ...string) error { return nil }

func TestModuleControllerSetsUsermodeHelper(t *testing.T) {
	for name, c := range map[string]struct {
		handlerUnused func() bool
		want          string
	}{
		"preloaded DRBD 8.4 gets the handler": {nil, "/usr/bin/antler-fence"},
		"DRBD 9 keeps its helper disabled":    {func() bool { return true }, "disabled\n"},
		"unknown version gets the handler":    {func() bool { return false }, "/usr/bin/antler-fence"},
	} {
		t.Run(name, func(t *testing.T) {
			sys := t.TempDir()
			parameter := filepath.Join(sys, "drbd/parameters/usermode_helper")
			require.NoError(t, os.MkdirAll(filepath.Dir(parameter), 0o755))
			require.NoError(t, os.WriteFile(parameter, []byte("disabled\n"), 0o600))

			ctx, cancel := context.WithCancel(t.Context())
			store := state.WrapCore(namespaced.NewState(inmem.Build))
			require.NoError(t, store.Create(ctx, resources.NewNodeConfig(&config.Config{
				Cluster: config.Cluster{Nodes: []config.Member{{Name: "n1", Roles: []config.Role{config.RoleMetadata}}}},
				Node:    config.Node{Name: "n1", Replica: config.Replica{Device: "/dev/vdb"}},
			})))

			rt, err := runtime.NewRuntime(store, zaptest.NewLogger(t))
			require.NoError(t, err)
			require.NoError(t, rt.RegisterController(&node.ModuleController{
				Loader: loaded{}, SysModule: sys, Helper: "/usr/bin/antler-fence", FenceHandlerUnused: c.handlerUnused,
			}))

			done := make(chan error, 1)
			go func() { done <- rt.Run(ctx) }()

			rtestutils.AssertResource(ctx, t, store, "drbd", func(s *resources.ModuleStatus, a *assert.Assertions) {
				a.True(s.TypedSpec().Loaded)
				a.Empty(s.TypedSpec().Error)
			})

			if c.handlerUnused != nil && c.handlerUnused() {
				rtestutils.AssertResource(ctx, t, store, "drbd_transport_tcp", func(s *resources.ModuleStatus, a *assert.Assertions) {
					a.True(s.TypedSpec().Loaded)
				})
			}

			cancel()
			require.NoError(t, <-done)

			got, err := os.ReadFile(parameter)
			require.NoError(t, err)
			assert.Equal(t, c.want, string(got))
		})
	}
}

func TestModuleControllerLoadsNoDRBDWithoutReplicaDevice(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	store := state.WrapCore(namespaced.NewState(inmem.Build))
	require.NoError(t, store.Create(ctx, resources.NewNodeConfig(&config.Config{
		Cluster: config.Cluster{
			Metadata: config.Metadata{Replication: config.ReplicationRaft},
			Nodes:    []config.Member{{Name: "n1", Roles: []config.Role{config.RoleMetadata}}},
		},
		Node: config.Node{Name: "n1"},
	})))

	rt, err := runtime.NewRuntime(store, zaptest.NewLogger(t))
	require.NoError(t, err)

	loader := &recordingLoader{}
	require.NoError(t, rt.RegisterController(&node.ModuleController{Loader: loader}))

	done := make(chan error, 1)
	go func() { done <- rt.Run(ctx) }()

	// The controller finishes its pass before it stops.
	rtestutils.AssertResource(ctx, t, store, "fuse", func(*resources.ModuleStatus, *assert.Assertions) {})
	cancel()
	require.NoError(t, <-done)
	require.NotContains(t, loader.modules, "drbd")
}

type recordingLoader struct{ modules []string }

func (l *recordingLoader) Load(_ context.Context, module string, _ ...string) error {
	l.modules = append(l.modules, module)

	return nil
}
