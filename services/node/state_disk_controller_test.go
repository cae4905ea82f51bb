package node_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/resources"
	"antler/services/node"
)

func TestStateDiskControllerReportsUnwritableDisk(t *testing.T) {
	var failure atomic.Pointer[error]

	st := state.WrapCore(namespaced.NewState(inmem.Build))

	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)
	require.NoError(t, rt.RegisterController(&node.StateDiskController{
		Interval: time.Millisecond,
		Check: func() error {
			if err := failure.Load(); err != nil {
				return *err
			}

			return nil
		},
	}))

	var running sync.WaitGroup

	running.Go(func() { assert.NoError(t, rt.Run(t.Context())) })
	t.Cleanup(running.Wait)

	assertError := func(want string) {
		rtestutils.AssertResource(t.Context(), t, st, resources.StateDiskStatusID, func(r *resources.StateDiskStatus, a *assert.Assertions) {
			a.Equal(want, r.TypedSpec().Error)
		})
	}

	assertError("")

	readOnly := errors.New("the file system is read-only after an error")
	failure.Store(&readOnly)
	assertError("the file system is read-only after an error")
}

func TestCheckWritable(t *testing.T) {
	require.NoError(t, node.CheckWritable(t.TempDir()))
	require.ErrorContains(t, node.CheckWritable("/proc/no such directory"), "stat the file system")
}
