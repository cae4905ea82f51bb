package talos_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"antler/services/platform/talos"
)

// machined serves resources on a socket as Talos does, and answers only callers that claim the reader role
// (internal/app/machined/pkg/system/services/machined.go in Talos). Each rule runs before a resource is read.
func machined(t *testing.T, rules ...state.FilteringRule) (talos.Machine, state.State) {
	t.Helper()

	socket := filepath.Join(t.TempDir(), "machine.sock")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)

	resources := state.WrapCore(namespaced.NewState(inmem.Build))
	served := state.CoreState(resources)

	for _, rule := range rules {
		served = state.Filter(served, rule)
	}

	serving := grpc.NewServer(
		grpc.UnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := mayRead(ctx); err != nil {
				return nil, err
			}

			return handler(ctx, request)
		}),
		grpc.StreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if err := mayRead(stream.Context()); err != nil {
				return err
			}

			return handler(srv, stream)
		}),
	)
	v1alpha1.RegisterStateServer(serving, server.NewState(served))

	go func() { _ = serving.Serve(listener) }()
	t.Cleanup(serving.Stop)

	return talos.Machine{Socket: socket}, resources
}

func mayRead(ctx context.Context) error {
	got, _ := metadata.FromIncomingContext(ctx)
	if !slices.Contains(got.Get(constants.APIAuthzRoleMetadataKey), string(role.Reader)) {
		return status.Error(codes.PermissionDenied, "not authorized")
	}

	return nil
}

func TestHostShuttingDownByStage(t *testing.T) {
	machine, resources := machined(t)

	_, err := machine.HostShuttingDown(t.Context())
	require.ErrorContains(t, err, "query machined for the node's stage")

	status := runtime.NewMachineStatus()
	require.NoError(t, resources.Create(t.Context(), status))

	for stage, want := range map[runtime.MachineStage]bool{
		runtime.MachineStageBooting: false, runtime.MachineStageRunning: false, runtime.MachineStageInstalling: false,
		runtime.MachineStageRebooting: true, runtime.MachineStageShuttingDown: true, runtime.MachineStageResetting: true,
		runtime.MachineStageUpgrading: true,
	} {
		status.TypedSpec().Stage = stage
		require.NoError(t, resources.Update(t.Context(), status))

		shuttingDown, err := machine.HostShuttingDown(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, shuttingDown, stage)
	}
}

// Once the watch has seen the shutdown, the result does not depend on a query to machined.
func TestStageWatcherSeesShutdown(t *testing.T) {
	asked := atomic.Bool{}
	machine, resources := machined(t, func(_ context.Context, access state.Access) error {
		if access.Verb == state.Get {
			asked.Store(true)

			return errors.New("too busy")
		}

		return nil
	})

	stage := talos.NewStageWatcher(machine)
	status := runtime.NewMachineStatus()
	status.TypedSpec().Stage = runtime.MachineStageRunning
	require.NoError(t, resources.Create(t.Context(), status))

	done := make(chan struct{})

	go func() {
		defer close(done)

		stage.Run(t.Context(), zap.NewNop())
	}()

	_, err := stage.HostShuttingDown(t.Context())
	require.ErrorContains(t, err, "too busy", "before the shutdown, the watcher must query machined")
	require.True(t, asked.Load())

	status.TypedSpec().Stage = runtime.MachineStageShuttingDown
	require.NoError(t, resources.Update(t.Context(), status))
	<-done

	shuttingDown, err := stage.HostShuttingDown(t.Context())
	require.NoError(t, err)
	require.True(t, shuttingDown)
}
