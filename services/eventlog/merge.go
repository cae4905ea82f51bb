package eventlog

import (
	"context"
	"slices"
	"sync"
	"time"

	"antler/services/host/wait"
)

// replayTimeout is the time that a source has to send its past events.
const replayTimeout = 2 * time.Second

// Source streams one node's events, like Log.Watch.
type Source func(ctx context.Context, q Query, each func(Event) error) error

// Merge calls each with the events of all sources, which are keyed by node: first the past events, ordered by the nodes'
// clocks, then new events as they arrive. It skips a source that fails, and retries it at retryInterval while following.
func Merge(ctx context.Context, sources map[string]Source, q Query, retryInterval time.Duration, each func(Event) error) error {
	past := replay(ctx, sources, Query{Since: q.Since})

	// next is the time from which each node's events are still needed.
	next := map[string]time.Time{}
	for node := range sources {
		next[node] = q.Since
	}

	for _, event := range past {
		next[event.Node] = event.Time.Add(time.Nanosecond)
	}

	if q.Tail > 0 && len(past) > q.Tail {
		past = past[len(past)-q.Tail:]
	}

	for _, event := range past {
		err := each(event)
		if err != nil {
			return err
		}
	}

	if !q.Follow {
		return nil
	}

	return followAll(ctx, sources, next, retryInterval, each)
}

// replay returns the past events of all sources, sorted by time.
func replay(ctx context.Context, sources map[string]Source, q Query) []Event {
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()

	var (
		mu    sync.Mutex
		all   []Event
		group sync.WaitGroup
	)

	for _, source := range sources {
		group.Go(func() {
			// If the source fails, the events that it has sent are still useful.
			_ = source(ctx, q, func(event Event) error {
				mu.Lock()
				defer mu.Unlock()

				all = append(all, event)

				return nil
			})
		})
	}

	group.Wait()
	slices.SortStableFunc(all, func(a, b Event) int { return a.Time.Compare(b.Time) })

	return all
}

func followAll(ctx context.Context, sources map[string]Source, next map[string]time.Time, retryInterval time.Duration, each func(Event) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	merged := make(chan Event)

	for node, source := range sources {
		go follow(ctx, source, next[node], retryInterval, merged)
	}

	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case event := <-merged:
			err := each(event)
			if err != nil {
				return err
			}
		}
	}
}

// follow sends the source's events to out until ctx is done. After a failure it resumes behind the last event it sent.
func follow(ctx context.Context, source Source, next time.Time, retryInterval time.Duration, out chan<- Event) {
	for {
		_ = source(ctx, Query{Since: next, Follow: true}, func(event Event) error {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case out <- event:
				next = event.Time.Add(time.Nanosecond)

				return nil
			}
		})

		if wait.Sleep(ctx, retryInterval) != nil {
			return
		}
	}
}
