package raftengine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"antler/services/host/wait"
	"antler/services/mfs/files"
	"antler/services/mfs/follower"
	"antler/services/raftengine/replica"
)

// Follower implements metadata.Follower. It feeds the standby mfsmaster from this node's replica, which has only
// committed changes. Status may be called at any time, but the other methods not concurrently.
type Follower struct {
	Engine *Engine
	// Dir is the standby's directory: see follower.StandbyEnv.
	Dir    string
	Timing follower.Timing

	// stop ends the goroutine that Follow has started, and waits for it. That goroutine owns feed meanwhile.
	stop func()
	feed *feed
	// promoted is the last promoted follower. Closing it before its start would withdraw the promotion.
	promoted *follower.Process

	mu     sync.Mutex
	status follower.Status
}

// feed is a standby that has loaded an image, and its position in the changelog.
type feed struct {
	process *follower.Process
	replica *replica.Replica
	cursor  *replica.Cursor
	base    uint64
}

// errReplaced ends a follower whose image is outdated. Differences between MooseFS's replay and its live operations
// would otherwise accumulate.
var errReplaced = errors.New("the previous one was outdated by a newer image")

// Status returns the follower's state.
func (f *Follower) Status() follower.Status {
	f.mu.Lock()
	defer f.mu.Unlock()

	return f.status
}

func (f *Follower) setStatus(s follower.Status) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.status = s
}

// Follow implements metadata.Follower.
func (f *Follower) Follow(ctx context.Context, _ follower.Master) {
	if f.stop != nil {
		return
	}

	f.Close()

	var running sync.WaitGroup

	ctx, cancel := context.WithCancel(ctx)
	running.Go(func() { f.keep(ctx) })

	f.stop = func() {
		cancel()
		running.Wait()
	}
}

func (f *Follower) pause() {
	if f.stop != nil {
		f.stop()
		f.stop = nil
	}
}

// Close implements metadata.Follower.
func (f *Follower) Close() {
	f.pause()
	f.discard(nil)

	if f.promoted != nil {
		f.promoted.Close()
		f.promoted = nil
	}
}

// discard closes the follower, if there is one, and records the cause, which may be nil.
func (f *Follower) discard(cause error) {
	if f.feed != nil {
		f.feed.process.Close()
		f.feed = nil
	}

	var status follower.Status
	if cause != nil {
		status.Error = cause.Error()
	}

	f.setStatus(status)
}

// Promote implements metadata.Follower. Disk.Prepare has brought the replica to the end of the log.
func (f *Follower) Promote(_ string, stored files.Stored) (follower.Promotion, error) {
	f.pause()

	defer f.discard(nil)

	if f.feed == nil {
		return follower.Promotion{}, fmt.Errorf("there is no follower: %s", cmp.Or(f.Status().Error, "none was started"))
	}

	before, err := f.feed.process.Sync()
	if err == nil {
		_, err = f.feed.cursor.Advance(f.feed.process.Apply)
	}

	version := max(stored.Version, 1)

	if err == nil {
		err = f.feed.process.Promote(version)
	}

	if err != nil {
		return follower.Promotion{}, err
	}

	f.promoted, f.feed = f.feed.process, nil

	return follower.Promotion{Version: version, Tail: version - before.Version}, nil
}

// keep replaces the follower whenever it fails or is outdated, until ctx is done.
func (f *Follower) keep(ctx context.Context) {
	for delay, backoff := time.Duration(0), f.Timing.Retry; wait.Sleep(ctx, delay) == nil; {
		err := f.load(ctx)
		if err == nil {
			err = f.relay(ctx)
		}

		if err == nil {
			return
		}

		f.discard(err)

		// Only a follower that rejects its input is likely to fail again, after an expensive load.
		if delay = f.Timing.Retry; errors.Is(err, follower.ErrRejected) || errors.Is(err, follower.ErrGap) {
			delay, backoff = backoff, min(2*backoff, f.Timing.MaxRetry)
		}
	}
}

// connectTimeout limits one wait for the standby, so that its absence is reported.
const connectTimeout = 5 * time.Second

func (f *Follower) load(ctx context.Context) error {
	r, err := f.Engine.current()
	if err != nil {
		return err
	}

	image, cursor, err := r.Read()
	if err != nil {
		return err
	}

	defer image.Close()

	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	process, err := follower.Connect(connecting, f.Dir)
	if err != nil {
		return errors.New("no standby mfsmaster is running yet")
	}

	f.feed = &feed{process: process, replica: r, cursor: cursor}
	f.setStatus(follower.Status{Run: f.Engine.Self})

	progress, err := process.Load(ctx, image)
	if f.feed.base = progress.Version; err != nil {
		return fmt.Errorf("loading the image did not finish: %w", err)
	}

	return nil
}

// relay feeds the follower. It returns nil once ctx is done.
func (f *Follower) relay(ctx context.Context) error {
	var replace <-chan time.Time

	check := time.NewTimer(0)
	defer check.Stop()

	for {
		more, err := f.feed.cursor.Advance(f.feed.process.Apply)
		if err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return nil
		case <-more:
		case <-replace:
			return errReplaced
		case <-check.C:
			if err := f.check(); err != nil {
				return err
			}

			// The random part keeps the followers of different nodes from loading at the same time.
			if _, version := f.feed.replica.Image(); version > f.feed.base && replace == nil {
				replace = time.After(f.Timing.ReplaceDelay + rand.N(4*f.Timing.ReplaceDelay))
			}

			check.Reset(f.Timing.Check)
		}
	}
}

// check updates the status. The lag is what this node had applied before, and the follower lacks afterwards.
func (f *Follower) check() error {
	state, _ := f.feed.replica.State()

	if err := f.feed.replica.Flush(); err != nil {
		return err
	}

	if _, err := f.feed.cursor.Advance(f.feed.process.Apply); err != nil {
		return err
	}

	progress, err := f.feed.process.Sync()
	if err != nil {
		return err
	}

	f.setStatus(follower.Status{
		Run: f.Engine.Self, Ready: true, Base: f.feed.base, Version: progress.Version, LoadTime: progress.LoadTime,
		Lag: max(state.Log.Next, progress.Version) - progress.Version,
	})

	return nil
}
