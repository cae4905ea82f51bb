// Package eventlog keeps a node's recent events in memory and streams them to watchers. Every service emits into the
// one Log of its node. Print copies each event to the journal and the console as `antler-event: {...}`, and Merge
// combines the logs of several nodes.
package eventlog

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"antler/api/events"
)

// Capacity is the number of events that a node retains. A failover emits about twenty.
const Capacity = 2000

// LinePrefix starts an event's line in the journal and on the console.
const LinePrefix = "antler-event: "

// Event is something that happened on a node.
type Event struct {
	// Time is by the node's clock, and strictly increases from one event of a node to the next.
	Time time.Time `json:"time"`
	Node string    `json:"node"`
	// Sequence starts at 1 each time antlerd starts.
	Sequence uint64 `json:"sequence"`
	// Kind is one of events.Kinds.
	Kind    events.Kind `json:"kind"`
	Epoch   uint64      `json:"epoch,omitempty"`
	Message string      `json:"message"`
}

// Log retains a node's latest events and notifies watchers. It is safe for concurrent use.
type Log struct {
	node string
	now  func() time.Time

	mu   sync.Mutex
	last Event
	ring []Event
	// changed is closed and replaced on each event.
	changed chan struct{}
}

// New returns an empty log for the node.
func New(node string, now func() time.Time) *Log {
	return &Log{node: node, now: now, changed: make(chan struct{})}
}

// Emit records an event. It never blocks, so that a slow console cannot delay a failover.
func (l *Log) Emit(kind events.Kind, epoch uint64, message string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	// Keep the time increasing. If the clock is set back, a watcher that resumes after its last event would otherwise
	// miss events.
	at := l.now().Round(0)
	if !at.After(l.last.Time) {
		at = l.last.Time.Add(time.Nanosecond)
	}

	l.last = Event{Time: at, Node: l.node, Sequence: l.last.Sequence + 1, Kind: kind, Epoch: epoch, Message: message}

	if len(l.ring) == Capacity {
		l.ring = append(l.ring[:0], l.ring[1:]...)
	}

	l.ring = append(l.ring, l.last)

	close(l.changed)
	l.changed = make(chan struct{})
}

// Last returns the latest retained event of the kind in the epoch.
func (l *Log) Last(kind events.Kind, epoch uint64) (Event, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for i := len(l.ring) - 1; i >= 0; i-- {
		if l.ring[i].Kind == kind && l.ring[i].Epoch == epoch {
			return l.ring[i], true
		}
	}

	return Event{}, false
}

// Total returns the number of events since antlerd started.
func (l *Log) Total() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()

	return l.last.Sequence
}

// after returns the retained events that follow sequence, and a channel that is closed on the next event.
func (l *Log) after(sequence uint64) ([]Event, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	first := len(l.ring)
	for first > 0 && l.ring[first-1].Sequence > sequence {
		first--
	}

	return append([]Event(nil), l.ring[first:]...), l.changed
}

// Query selects events.
type Query struct {
	// Since excludes older events. Zero excludes none.
	Since time.Time
	// Tail limits past events to the latest ones. 0 means no limit.
	Tail int
	// Follow continues with new events.
	Follow bool
}

// Watch calls each with the selected events in order, until there are no more, ctx is done or each fails. A watcher
// that falls more than Capacity events behind misses some, which shows as a gap in Sequence.
func (l *Log) Watch(ctx context.Context, q Query, each func(Event) error) error {
	past, changed := l.after(0)

	var seen uint64

	for len(past) > 0 && past[0].Time.Before(q.Since) {
		seen = past[0].Sequence
		past = past[1:]
	}

	if q.Tail > 0 && len(past) > q.Tail {
		past = past[len(past)-q.Tail:]
	}

	for {
		for _, event := range past {
			err := each(event)
			if err != nil {
				return err
			}

			seen = event.Sequence
		}

		if !q.Follow {
			return nil
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}

		past, changed = l.after(seen)
	}
}

// Print writes each event to w as one line. When ctx is done, it writes the pending events and returns.
func (l *Log) Print(ctx context.Context, w io.Writer) error {
	var seen uint64

	for {
		events, changed := l.after(seen)

		for _, event := range events {
			line, err := json.Marshal(event)
			if err != nil {
				return fmt.Errorf("encode event %s: %w", event.Kind, err)
			}

			_, err = fmt.Fprintf(w, "%s%s\n", LinePrefix, line)
			if err != nil {
				return fmt.Errorf("print event %s: %w", event.Kind, err)
			}

			seen = event.Sequence
		}

		select {
		case <-changed:
			continue
		default:
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}
