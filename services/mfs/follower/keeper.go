package follower

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"antler/services/host/wait"
	"antler/services/mfs/files"
	"antler/services/mfs/protocol"
)

// Master holds the addresses of the active master's client port and metalogger port.
type Master struct{ Clients, Metaloggers string }

// Timing holds a Keeper's intervals.
type Timing struct {
	// Retry is the delay before the next connection to the master. After a follower has failed, it doubles up to
	// MaxRetry, because each new follower downloads the whole image.
	Retry, MaxRetry time.Duration
	// Settle is how long a new run of the master is left alone. Its clients and chunkservers reconnect first.
	Settle time.Duration
	// Check is the interval at which a follower that has caught up is compared with the master.
	Check time.Duration
	// ReplaceDelay is the time from a save to the replacement of the follower. A switchover begins with a save, and
	// must find the follower still there.
	ReplaceDelay time.Duration
}

// DefaultTiming returns the production values.
func DefaultTiming() Timing {
	return Timing{
		Retry: time.Second, MaxRetry: 10 * time.Minute, Settle: 10 * time.Second, Check: 5 * time.Second, ReplaceDelay: time.Minute,
	}
}

// Status describes a Keeper's follower.
type Status struct {
	// Run is the ID of the run that the follower follows, or "" if there is no follower.
	Run string
	// Ready is true once the follower has caught up with the master. It stays true when the master disappears.
	Ready bool
	// Base is the version of the follower's image. Version is its version at the last check.
	Base, Version uint64
	// Lag is the number of changes that the master had made by the last check but one, and that the follower had not
	// applied by the last.
	Lag uint64
	// LoadTime estimates how long a cold start would take to load the metadata.
	LoadTime time.Duration
	// Error is why there is no follower, or why it receives no changes.
	Error string
}

// Keeper keeps a follower in the standby mfsmaster of one directory. Status may be called at any time, but the other
// methods not concurrently.
type Keeper struct {
	// Dir is the standby's directory: see StandbyEnv.
	Dir    string
	Timing Timing

	// stop ends the goroutine that Follow has started, and waits for it. That goroutine owns process meanwhile.
	stop    func()
	process *Process
	// newestRun is the master's last known run, which was first seen at newestRunSince.
	newestRun      string
	newestRunSince time.Time
	// promoted is the last promoted follower. Closing it before its start would withdraw the promotion.
	promoted *Process

	mu     sync.Mutex
	status Status
}

// Status returns the follower's state.
func (k *Keeper) Status() Status {
	k.mu.Lock()
	defer k.mu.Unlock()

	return k.status
}

func (k *Keeper) update(change func(*Status)) {
	k.mu.Lock()
	defer k.mu.Unlock()

	change(&k.status)
}

// Follow keeps a follower of the master in the background, unless the Keeper is already doing so.
func (k *Keeper) Follow(ctx context.Context, master Master) {
	if k.stop != nil {
		return
	}

	k.releasePromoted()

	var running sync.WaitGroup

	ctx, cancel := context.WithCancel(ctx)
	running.Go(func() { k.keep(ctx, master) })

	k.stop = func() {
		cancel()
		running.Wait()
	}
}

// Pause stops feeding the follower, and keeps it for a promotion or the next Follow.
func (k *Keeper) Pause() {
	if k.stop != nil {
		k.stop()
		k.stop = nil
	}
}

// Close stops feeding the follower and discards it. A promoted follower that has been started is not affected.
func (k *Keeper) Close() {
	k.Pause()
	k.releasePromoted()
	k.discard(nil)
}

// Promote prepares the standby's start on a data directory, which no mfsmaster may be using and which has been repaired
// after a crash. stored is what a cold start would load from it. If Promote succeeds, the start serves from the
// follower. Otherwise the error says why the start will be a cold start.
func (k *Keeper) Promote(dir string, stored files.Stored) (Promotion, error) {
	k.Pause()
	k.releasePromoted()

	defer k.discard(nil)

	status := k.Status()

	switch {
	case k.process == nil && status.Error != "":
		return Promotion{}, fmt.Errorf("there is no follower: %s", status.Error)
	case k.process == nil:
		return Promotion{}, errors.New("there is no follower")
	}

	promotion, err := promote(k.process, status.Run, dir, stored)
	if err == nil {
		k.promoted, k.process = k.process, nil
	}

	return promotion, err
}

func (k *Keeper) releasePromoted() {
	if k.promoted != nil {
		k.promoted.Close()
		k.promoted = nil
	}
}

// discard closes the follower, if there is one, and records the cause, which may be nil.
func (k *Keeper) discard(cause error) {
	if k.process != nil {
		k.process.Close()
		k.process = nil
	}

	k.update(func(s *Status) {
		*s = Status{}

		if cause != nil {
			s.Error = cause.Error()
		}
	})
}

// keep follows the master until ctx is done. It replaces a follower that has failed or is outdated, and keeps one that
// has merely lost the master: that is when it is needed.
func (k *Keeper) keep(ctx context.Context, master Master) {
	backoff := k.Timing.Retry

	for delay := time.Duration(0); wait.Sleep(ctx, delay) == nil; {
		err := k.follow(ctx, master)
		delay = k.Timing.Retry

		switch {
		case errors.Is(err, errOutdated):
			k.discard(err)

			delay, backoff = 0, k.Timing.Retry
		case errors.Is(err, errUnsupported):
			k.discard(err)
		case k.failed(), errors.Is(err, protocol.ErrNoFile):
			k.discard(err)
			requestImage(ctx, master, err)

			delay, backoff = backoff, min(2*backoff, k.Timing.MaxRetry)
		case ctx.Err() == nil:
			k.update(func(s *Status) { s.Error = err.Error() })
		}
	}
}

// failed reports whether the follower can no longer be used.
func (k *Keeper) failed() bool {
	if k.process == nil {
		return false
	}

	_, _, err := k.process.position()

	return err != nil
}
