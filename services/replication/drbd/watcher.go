package drbd

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"antler/services/host/wait"
)

// Watcher tracks the kernel's state through `drbdsetup events2`. If that command exits, the Watcher keeps the last
// state until the restarted command has listed the current one.
type Watcher struct {
	// changed signals a new state or error.
	changed chan struct{}

	mu    sync.Mutex
	state State
	err   error
}

// NewWatcher returns a Watcher whose state is unknown until Run has read the initial listing.
func NewWatcher() *Watcher { return &Watcher{changed: make(chan struct{}, 1)} }

// Changed returns a channel that receives a value after State or Err has changed. Changes are coalesced.
func (w *Watcher) Changed() <-chan struct{} { return w.changed }

// State returns the latest state.
func (w *Watcher) State() State {
	w.mu.Lock()
	defer w.mu.Unlock()

	return w.state
}

// Err returns the reason why the state is not being updated, or nil.
func (w *Watcher) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	return w.err
}

func (w *Watcher) set(k State, err error) {
	w.mu.Lock()
	w.state, w.err = k, err
	w.mu.Unlock()

	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// Bounds of the backoff before events2 is restarted. The first retries are fast, because a module that is not loaded
// yet is loaded within moments.
const (
	watchBackoffMin = 100 * time.Millisecond
	watchBackoffMax = 2 * time.Second
)

// Run updates the state until ctx is done. It restarts events2 whenever it exits.
func (w *Watcher) Run(ctx context.Context, driver Driver, logger *zap.Logger) {
	backoff := watchBackoffMin

	for ctx.Err() == nil {
		// The new state is complete only after the initial listing. Keep publishing the last state until then.
		last := w.State()
		fresh := State{Connects: last.Connects, Verifies: last.Verifies, SplitBrain: last.SplitBrain, Refusals: last.Refusals}

		err := driver.followEvents(ctx, func(line string) {
			e, ok := parseEvent(line)
			if !ok {
				return
			}

			fresh = fresh.apply(e)
			if fresh.Refusals >= splitBrainRefusals && driver.IsDRBD9() {
				fresh.SplitBrain = true
			}

			if fresh.Known {
				backoff = watchBackoffMin
				w.set(fresh, nil)
			}
		})
		if ctx.Err() != nil {
			return
		}

		logger.Warn("drbdsetup events2 exited; restarting it", zap.Error(err))
		w.set(w.State(), err)

		if wait.Sleep(ctx, backoff) != nil {
			return
		}

		backoff = min(2*backoff, watchBackoffMax)
	}
}
