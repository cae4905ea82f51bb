package volume

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/events"
	"antler/api/resources"
)

// fakeStore logs each call with its time.
type fakeStore struct {
	mu        sync.Mutex
	log       []string
	start     time.Time
	unmounted bool
	purged    PurgeResult
	purgeErr  error
}

func (s *fakeStore) logCall(what string) {
	s.log = append(s.log, fmt.Sprintf("%s %s", time.Since(s.start), what))
}

func (s *fakeStore) Prepare(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.logCall("prepare")

	if s.unmounted {
		return ErrUnavailable
	}

	return nil
}

func (s *fakeStore) Purge(_ context.Context, resume bool) (PurgeResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if resume {
		s.logCall("purge resumed")
	} else {
		s.logCall("purge")
	}

	return s.purged, s.purgeErr
}

func (s *fakeStore) Emit(kind events.Kind, epoch uint64, message string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.logCall(fmt.Sprintf("%s@%d: %s", kind, epoch, message))
}

// setResults sets the results of subsequent calls.
func (s *fakeStore) setResults(unmounted bool, purged PurgeResult, purgeErr error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.unmounted, s.purged, s.purgeErr = unmounted, purged, purgeErr
}

// take returns the log and empties it.
func (s *fakeStore) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()

	log := s.log
	s.log = nil

	return log
}

func TestPurgeControllerRunsOnlyOnActiveNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &fakeStore{start: time.Now(), unmounted: true}
		st := state.WrapCore(namespaced.NewState(inmem.Build))

		rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
		require.NoError(t, err)
		require.NoError(t, rt.RegisterController(&PurgeController{Store: store, Events: store}))

		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)

		go func() { done <- rt.Run(ctx) }()

		defer func() {
			cancel()
			assert.NoError(t, <-done)
		}()

		master := resources.NewMasterStatus()
		master.TypedSpec().Phase, master.TypedSpec().Epoch = resources.MasterPhaseStarting, 5
		require.NoError(t, st.Create(ctx, master))

		set := func(change func(*resources.MasterStatusSpec)) {
			_, err := st.UpdateWithConflicts(ctx, master.Metadata(), func(r resource.Resource) error {
				change(r.(*resources.MasterStatus).TypedSpec())

				return nil
			})
			require.NoError(t, err)
			synctest.Wait()
		}
		sleep := func(d time.Duration) {
			time.Sleep(d)
			synctest.Wait()
		}

		sleep(time.Second)
		require.Empty(t, store.take(), "this node is not active")

		set(func(s *resources.MasterStatusSpec) { s.Phase, s.Answering = resources.MasterPhaseServing, true })
		require.Equal(t, []string{"1s prepare"}, store.take())

		store.setResults(false, PurgeResult{Volumes: []string{"web@20251120T120000Z~20251120T120000Z"}, More: true}, nil)

		sleep(2 * time.Second)
		require.Equal(t, []string{
			"3s prepare", "3s purge", "3s volume.expired@5: deleted volume web expired and was purged",
		}, store.take(), "MooseFS is mounted now")

		store.setResults(false, PurgeResult{}, errors.New("purge failed"))

		set(func(s *resources.MasterStatusSpec) { s.Chunks = 7 })
		require.Empty(t, store.take(), "a status change does not trigger a pass")

		sleep(2 * time.Second)
		require.Equal(t, []string{"5s prepare", "5s purge resumed"}, store.take(), "the removal is resumed")

		sleep(PurgeInterval)
		require.Equal(t, []string{"10m5s prepare", "10m5s purge"}, store.take())

		set(func(s *resources.MasterStatusSpec) { s.Phase = resources.MasterPhaseStopping })
		sleep(2 * PurgeInterval)
		require.Empty(t, store.take(), "this node is no longer active")
	})
}
