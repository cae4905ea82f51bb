package moosefs

import (
	"context"
	"errors"
	"sync"
	"time"

	"antler/api/config"
	"antler/services/host/wait"
)

const (
	// storeInterval is how often a store is checked, or retried if it is not ready. A disk may appear late, or the
	// operator may wipe it.
	storeInterval = 5 * time.Second
	// maxStoreBackoff limits the delay before a store that keeps failing is used again. Each time restarts the
	// chunkserver.
	maxStoreBackoff = 10 * time.Minute
	// storeStallTimeout is how long a check may take. Cards and USB disks can pause for seconds.
	storeStallTimeout = 30 * time.Second
)

var errStoreStalled = errors.New("the disk does not respond: reconnect it, or replace it")

// storeCondition is what is known of a store. It is zero until the first attempt to prepare the store has ended.
type storeCondition struct {
	// store is zero unless the store is prepared.
	store Store
	usage Usage
	err   error
}

func (c storeCondition) prepared() bool { return c.store.Path != "" }

// storeWatcher keeps one store prepared and checked. Each has its own goroutine, so that a hung disk or a long e2fsck
// does not affect the other stores.
type storeWatcher struct {
	stores     Stores
	index      int
	configured config.ChunkStore
	options    StoreOptions
	changed    func()

	mu        sync.Mutex
	condition storeCondition
	// checking is the start of the check in progress, if any.
	checking time.Time
}

func (w *storeWatcher) get() storeCondition {
	w.mu.Lock()
	defer w.mu.Unlock()

	condition := w.condition
	if !w.checking.IsZero() && time.Since(w.checking) > storeStallTimeout {
		condition.err = errStoreStalled
	}

	return condition
}

func (w *storeWatcher) set(condition storeCondition) {
	w.mu.Lock()
	w.condition, w.checking = condition, time.Time{}
	w.mu.Unlock()

	w.changed()
}

func (w *storeWatcher) run(ctx context.Context) {
	for delay, backoff := time.Duration(0), storeInterval; wait.Sleep(ctx, delay) == nil; {
		store, err := w.stores.Prepare(ctx, w.index, w.configured, w.options)
		if delay = storeInterval; err != nil {
			w.set(storeCondition{err: err})

			continue
		}

		began := time.Now()

		w.monitor(ctx, store)

		if time.Since(began) > maxStoreBackoff {
			backoff = storeInterval
		}

		delay, backoff = backoff, min(2*backoff, maxStoreBackoff)
	}
}

// monitor checks the store until it is lost or ctx is done.
func (w *storeWatcher) monitor(ctx context.Context, store Store) {
	for delay := time.Duration(0); wait.Sleep(ctx, delay) == nil; delay = storeInterval {
		w.mu.Lock()
		w.checking = time.Now()
		w.mu.Unlock()

		usage, err := w.stores.Check(store)
		if errors.Is(err, errStoreLost) {
			w.set(storeCondition{err: errors.Join(err, w.stores.Release(store))})

			return
		}

		w.set(storeCondition{store: store, usage: usage, err: err})
	}
}
