// Package clock keeps the wall clocks of a cluster in step when the nodes have no time source. A Raspberry Pi has no
// battery-backed clock, so it boots with the build time of its image. MooseFS relies on the wall clock: a chunk with a
// write time in the future stays locked until that time (chunk_unlock in mfsmaster's chunks.c). A failover to a node
// whose clock is a month behind would therefore block writes to every chunk written in that month.
//
// The active node's clock is the reference, and it only moves forward: it is never left behind its own earlier
// reading, or behind the last change to the metadata that the node is about to serve. The other nodes follow it, also
// only forward, so a wrong clock on one of them does not spread. A clock that is disciplined by NTP or similar is
// never changed.
package clock

import (
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"antler/api/events"
)

// Tolerance is the largest offset that is left uncorrected. MooseFS has a resolution of one second.
const Tolerance = time.Second

// Clock is this node's wall clock. It is safe for concurrent use.
type Clock struct {
	// Now reads the wall clock. Elapsed reads a monotonic clock, which cannot be set.
	Now     func() time.Time
	Elapsed func() time.Duration
	// Disciplined reports whether a time service such as NTP synchronizes the clock.
	Disciplined func() (bool, error)
	// Set sets the wall clock.
	Set func(time.Time) error
	// Limit is the latest time to which the clock is advanced. Beyond it, the nodes' certificates would soon expire.
	Limit time.Time
	// Emit reports that the clock was set.
	Emit   func(kind events.Kind, message string)
	Logger *zap.Logger

	mu sync.Mutex
	// reading is an earlier reading of the wall clock, taken at readingAt on the monotonic clock.
	reading   time.Time
	readingAt time.Duration
	// logged holds, per time source, the last logged reason for not advancing the clock.
	logged map[string]string
}

// New returns the system clock.
func New(limit time.Time, emit func(kind events.Kind, message string), logger *zap.Logger) *Clock {
	start := time.Now()

	return &Clock{
		Now: time.Now, Elapsed: func() time.Duration { return time.Since(start) },
		Disciplined: disciplined, Set: set, Limit: limit, Emit: emit, Logger: logger,
	}
}

// AdvanceTo steps the clock forward if it is behind at. source is a human-readable description of where that time was
// observed.
func (c *Clock) AdvanceTo(source string, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.catchUp(source, at)
}

// UndoBackwardStep steps the clock forward if it was set back since the last call.
func (c *Clock) UndoBackwardStep() {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := c.Elapsed()
	if !c.reading.IsZero() && !c.catchUp("its own earlier reading", c.reading.Add(now-c.readingAt)) {
		return
	}

	c.reading, c.readingAt = c.Now().Round(0), now
}

// catchUp advances the clock to at if necessary. It returns false if the clock is still behind, unless the clock is
// disciplined and therefore trusted.
func (c *Clock) catchUp(source string, at time.Time) bool {
	// Round(0) strips the monotonic reading, which does not reflect clock steps.
	behind := at.Sub(c.Now().Round(0))
	if behind <= Tolerance {
		delete(c.logged, source)

		return true
	}

	reason, trusted := c.step(at)
	if reason == "" {
		c.Emit(events.ClockSet, fmt.Sprintf("stepped the clock forward: it was %s behind %s and is not synchronized by NTP", behind.Round(time.Second), source))

		return true
	}

	if c.logged[source] != reason {
		c.Logger.Warn("the clock is behind and was not stepped", zap.String("source", source), zap.Duration("offset", behind), zap.String("reason", reason))
	}

	if c.logged == nil {
		c.logged = map[string]string{}
	}

	c.logged[source] = reason

	return trusted
}

// step sets the clock, or returns the reason why it did not. trusted is true if the clock is correct as it is.
func (c *Clock) step(at time.Time) (reason string, trusted bool) {
	synchronized, err := c.Disciplined()

	switch {
	case err != nil:
		return err.Error(), false
	case synchronized:
		return "the clock is synchronized by NTP or similar, so the other time is wrong", true
	case at.After(c.Limit):
		return "the certificates expire at most a month after " + c.Limit.UTC().Format(time.DateOnly), false
	}

	if err := c.Set(at); err != nil {
		return err.Error(), false
	}

	return "", false
}

// disciplined reads the kernel's synchronization status, which the time service maintains. systemd-timesyncd and Talos
// update it in the same call that steps the clock. chrony updates it only with rtcsync, and ntpd does not update it
// when it steps.
func disciplined() (bool, error) {
	var state unix.Timex

	_, err := unix.Adjtimex(&state)
	if err != nil {
		return false, fmt.Errorf("read the clock synchronization status: %w", err)
	}

	return state.Status&unix.STA_UNSYNC == 0, nil
}

func set(at time.Time) error {
	err := unix.ClockSettime(unix.CLOCK_REALTIME, &unix.Timespec{Sec: at.Unix(), Nsec: int64(at.Nanosecond())})
	if err != nil {
		return fmt.Errorf("set the clock: %w", err)
	}

	return nil
}
