package node_test

import (
	"os"
	"path/filepath"
	"sync"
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

func TestWatchdogControllerArmsLateDevice(t *testing.T) {
	path := filepath.Join(t.TempDir(), "watchdog")
	watchdog := node.NewWatchdog(path, 15*time.Second)
	require.NoError(t, watchdog.Feed(), "feeding a missing watchdog is a no-op")
	require.NoError(t, watchdog.Disarm())

	st := state.WrapCore(namespaced.NewState(inmem.Build))

	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)
	require.NoError(t, rt.RegisterController(&node.WatchdogController{
		Interval: time.Millisecond, ReportAfter: 3,
		Arm: func() error {
			// A regular file does not support the timeout ioctl, so Arm always returns an error.
			err := watchdog.Arm()
			if _, missing := os.Stat(path); missing == nil {
				return nil
			}

			return err
		},
	}))

	var running sync.WaitGroup

	running.Go(func() { assert.NoError(t, rt.Run(t.Context())) })
	t.Cleanup(running.Wait)

	assertError := func(want string) {
		rtestutils.AssertResource(t.Context(), t, st, resources.WatchdogStatusID, func(r *resources.WatchdogStatus, a *assert.Assertions) {
			a.Equal(want, r.TypedSpec().Error)
		})
	}

	assertError("open watchdog: open " + path + ": no such file or directory")

	require.NoError(t, os.WriteFile(path, nil, 0o600))
	assertError("")

	require.Error(t, watchdog.Arm(), "Arm must not reopen the device")
	require.NoError(t, watchdog.Feed())

	fed, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "\x00", string(fed))
}
