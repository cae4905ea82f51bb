package volume

import (
	"context"
	"sync/atomic"
	"time"
)

// Calls runs functions that may block in the kernel. A system call on a FUSE mount returns only when mfsmount answers,
// and only SIGKILL interrupts it. At the timeout the caller gets an error, while the function keeps its goroutine and
// its slot until the kernel returns. This bounds the number of stuck threads.
type Calls struct {
	slots   chan struct{}
	timeout time.Duration
	running atomic.Int32
}

// NewCalls returns a Calls that runs at most slots functions concurrently, each with the given timeout.
func NewCalls(slots int, timeout time.Duration) *Calls {
	return &Calls{slots: make(chan struct{}, slots), timeout: timeout}
}

// Run calls f and waits for its result until the timeout. Errors begin with doing, the name of the operation.
func Run[T any](ctx context.Context, c *Calls, doing string, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()

	type result struct {
		value T
		err   error
	}

	var none T

	select {
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return none, failf(ErrUnavailable, "%s: %d calls to MooseFS are blocked: check that it is mounted and that a master is active", doing, c.running.Load())
	}

	// The channel is buffered so that a late result does not leak the goroutine.
	done := make(chan result, 1)

	c.running.Add(1)

	go func() {
		defer func() {
			c.running.Add(-1)
			<-c.slots
		}()

		value, err := f(ctx)
		done <- result{value, err}
	}()

	select {
	case r := <-done:
		return r.value, classify(doing, r.err)
	case <-ctx.Done():
		return none, failf(ErrUnavailable, "%s: MooseFS did not respond in time: retry when a master is active: %w", doing, ctx.Err())
	}
}
