package metadata_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/constants"
	"antler/api/resources"
	"antler/services/metadata"
)

func TestFileSystemErrorKillsMasterImmediately(t *testing.T) {
	v := &fakeKiller{killed: make(chan struct{}), failures: 1}
	st := state.WrapCore(namespaced.NewState(inmem.Build))
	watched := make(chan context.Context)
	failed := make(chan struct{})

	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)
	require.NoError(t, rt.RegisterController(&metadata.FailureController{
		Killer: v, Events: v,
		Watch: func(ctx context.Context, path string) (<-chan struct{}, error) {
			if path != constants.MetadataPath {
				return nil, errors.New("unexpected path")
			}

			watched <- ctx

			return failed, nil
		},
	}))

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)

	var wg sync.WaitGroup

	wg.Go(func() { _ = rt.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})

	status := resources.NewMasterStatus()
	require.NoError(t, st.Create(ctx, status))

	setMounted := func(mounted bool) {
		_, err := st.UpdateWithConflicts(ctx, status.Metadata(), func(r resource.Resource) error {
			r.(*resources.MasterStatus).TypedSpec().Mounted = mounted

			return nil
		})
		require.NoError(t, err)
	}

	// Every wait ends with ctx, which also stops the controller.
	wait := func(done <-chan struct{}, failure string) {
		select {
		case <-done:
		case <-ctx.Done():
			require.Fail(t, "timeout", failure)
		}
	}
	awaitWatch := func() (canceled <-chan struct{}) {
		select {
		case watching := <-watched:
			return watching.Done()
		case <-ctx.Done():
			require.Fail(t, "timeout", "the file system is not watched")

			return nil
		}
	}

	setMounted(true)

	canceled := awaitWatch()

	setMounted(false)
	wait(canceled, "the watch was not canceled after the unmount")
	setMounted(true)

	awaitWatch()
	failed <- struct{}{} // the kernel reports once, and the first kill fails

	wait(v.killed, "mfsmaster was not killed")
}
