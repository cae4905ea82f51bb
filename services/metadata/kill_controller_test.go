package metadata_test

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/metadata"
)

// fakeKiller simulates an mfsmaster that runs until it is killed.
type fakeKiller struct {
	mu       sync.Mutex
	failures int
	dead     bool
	killed   chan struct{}
	// messages receives the message of the first event, unless it is nil.
	messages chan string
}

func (v *fakeKiller) Alive(string) (bool, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	return !v.dead, nil
}

func (v *fakeKiller) Kill(context.Context, string, syscall.Signal) error {
	v.mu.Lock()
	defer v.mu.Unlock()

	if v.failures > 0 {
		v.failures--

		return syscall.EAGAIN
	}

	if !v.dead {
		v.dead = true
		close(v.killed)
	}

	return nil
}

func (v *fakeKiller) Emit(_ events.Kind, _ uint64, message string) {
	select {
	case v.messages <- message:
	default:
	}
}

func TestMasterWithoutLeaseIsKilled(t *testing.T) {
	for name, tc := range map[string]struct {
		statuses []resources.AuthorityStatusSpec
		failures int
	}{
		"lease lost":                           {[]resources.AuthorityStatusSpec{{LeaseValid: true}, {}}, 0},
		"pause ends":                           {[]resources.AuthorityStatusSpec{{Paused: true}, {LeaseValid: true}, {Paused: true}, {}}, 0},
		"previous antlerd's lease expires":     {[]resources.AuthorityStatusSpec{{Starting: true}, {}}, 0},
		"lease expired before antlerd started": {[]resources.AuthorityStatusSpec{{}}, 0},
		"failed kill is retried":               {[]resources.AuthorityStatusSpec{{LeaseValid: true}, {}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			v := &fakeKiller{failures: tc.failures, killed: make(chan struct{}), messages: make(chan string, 1)}
			st := state.WrapCore(namespaced.NewState(inmem.Build))

			rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
			require.NoError(t, err)
			require.NoError(t, rt.RegisterController(&metadata.KillController{Killer: v, Events: v}))

			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)

			var wg sync.WaitGroup

			wg.Go(func() { _ = rt.Run(ctx) })

			t.Cleanup(func() {
				cancel()
				wg.Wait()
			})

			status := resources.NewAuthorityStatus()
			*status.TypedSpec() = tc.statuses[0]
			require.NoError(t, st.Create(ctx, status))

			for _, next := range tc.statuses[1:] {
				alive, _ := v.Alive("")
				require.True(t, alive, "mfsmaster was killed while it was allowed to serve")

				_, err = st.UpdateWithConflicts(ctx, status.Metadata(), func(r resource.Resource) error {
					*r.(*resources.AuthorityStatus).TypedSpec() = next

					return nil
				})
				require.NoError(t, err)
			}

			select {
			case message := <-v.messages:
				// A standby that restarts antlerd has only a spare to kill.
				if !tc.statuses[0].Entitled() {
					require.Contains(t, message, "this node has no lease")
				}
			case <-ctx.Done():
				require.Fail(t, "mfsmaster was not killed")
			}
		})
	}
}
