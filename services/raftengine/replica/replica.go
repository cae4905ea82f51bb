package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"antler/services/authority/fsm"
)

const (
	// writeDelay is how long committed lines are collected before they are written to the changelog. The Raft log
	// already has them, and a commit must not wait for the changelog's disk.
	writeDelay = 50 * time.Millisecond
	// maxPending is the size of the collected lines at which Apply writes them itself.
	maxPending = 4 << 20
)

// ErrClosed is the error of a replica that has been closed.
var ErrClosed = errors.New("the replica is closed")

// Replica is an open store. It implements consensus.Changelog, and is safe for concurrent use.
type Replica struct {
	incarnation       string
	filesDir, dataDir string
	owner             int

	// failed receives the first failure. done is closed by it too, and by close.
	failed chan error
	done   chan struct{}
	// dirty wakes the writer.
	dirty chan struct{}
	// obsolete requests a snapshot, which removes the files that a new image has made obsolete.
	obsolete chan struct{}
	writer   sync.WaitGroup

	// snapshotMu is held while the snapshot is replaced or opened. The locks are taken in the order of their fields.
	snapshotMu sync.Mutex
	snapshots  *raft.FileSnapshotStore
	transfers  transfers

	// mu is held while the files are written. segment is the last segment, and upload is the image of an install.
	mu       sync.Mutex
	current  contents
	segment  *os.File
	upload   *os.File
	uploaded file

	// stateMu is never held during I/O.
	stateMu sync.Mutex
	state   fsm.State
	index   uint64
	pending []byte
	err     error
	// applied is signaled after each entry other than an append, and written after each change of current.
	applied, written signal
}

// signal wakes all waiters. Its owner provides the lock.
type signal struct{ next chan struct{} }

func (s *signal) wait() <-chan struct{} {
	if s.next == nil {
		s.next = make(chan struct{})
	}

	return s.next
}

func (s *signal) notify() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// State returns the state that this node has applied, and a channel that is closed when more than the end of the
// changelog has changed.
func (r *Replica) State() (fsm.State, <-chan struct{}) {
	r.stateMu.Lock()
	defer r.stateMu.Unlock()

	return r.state, r.applied.wait()
}

// AwaitIndex waits until this node has applied the log up to an entry that is not an append, and returns the state.
func (r *Replica) AwaitIndex(ctx context.Context, index uint64) (fsm.State, error) {
	for {
		r.stateMu.Lock()
		state, reached, err, changed := r.state, r.index >= index, r.err, r.applied.wait()
		r.stateMu.Unlock()

		if reached || err != nil {
			return state, err
		}

		select {
		case <-ctx.Done():
			return state, fmt.Errorf("apply the Raft log up to entry %d: %w", index, ctx.Err())
		case <-changed:
		}
	}
}

// Err returns why the replica can no longer be used, or nil.
func (r *Replica) Err() error {
	r.stateMu.Lock()
	defer r.stateMu.Unlock()

	return r.err
}

// fail makes the replica unusable, and returns err.
func (r *Replica) fail(err error) error {
	r.stateMu.Lock()
	defer r.stateMu.Unlock()

	if r.err == nil {
		r.err = err
		r.failed <- unusable(r.filesDir, err)

		close(r.done)
		r.applied.notify()
		r.written.notify()
	}

	return err
}

// hangTimeout is how long a write may take. A Raft leader with a hung disk would otherwise keep its role forever.
const hangTimeout = 15 * time.Second

// guard runs a write, and makes the replica fail if the write fails or hangs.
func (r *Replica) guard(write func() error) error {
	hung := time.AfterFunc(hangTimeout, func() { _ = r.fail(fmt.Errorf("a write has not finished within %s", hangTimeout)) })
	defer hung.Stop()

	if err := write(); err != nil {
		return r.fail(err)
	}

	return nil
}

// withFiles writes the pending lines, and calls do with r.mu held. An error makes the replica fail.
func (r *Replica) withFiles(do func() error) error {
	return r.guard(func() error {
		r.mu.Lock()
		defer r.mu.Unlock()

		r.stateMu.Lock()
		lines, err := r.pending, r.err
		r.pending = nil
		r.stateMu.Unlock()

		if err == nil && len(lines) > 0 {
			err = r.appendLines(lines)
		}

		if err != nil || do == nil {
			return err
		}

		return do()
	})
}

// Flush writes the pending lines to the changelog now.
func (r *Replica) Flush() error { return r.withFiles(nil) }

func (r *Replica) notifyWritten() {
	r.stateMu.Lock()
	defer r.stateMu.Unlock()

	r.written.notify()
}

// Apply implements consensus.Changelog. After a failure it only tracks the state; the next Open replays the entries.
func (r *Replica) Apply(index uint64, state fsm.State, change *fsm.Change) {
	appends := change != nil && change.Op == fsm.OpAppend
	if change != nil && !appends && change.Op != fsm.OpOpen {
		_ = r.withFiles(func() error { return r.perform(*change, state.Log) })
	}

	r.stateMu.Lock()

	r.state, r.index = state, index

	if appends {
		r.pending = append(r.pending, change.Data...)
	} else {
		r.applied.notify()
	}

	pending := len(r.pending)
	r.stateMu.Unlock()

	if pending > maxPending {
		_ = r.Flush()
	} else if pending > 0 {
		select {
		case r.dirty <- struct{}{}:
		default:
		}
	}
}

// writeBehind writes the pending lines until the replica is closed.
func (r *Replica) writeBehind() {
	for {
		select {
		case <-r.done:
			return
		case <-r.dirty:
		}

		time.Sleep(writeDelay)

		_ = r.Flush()
	}
}

func (r *Replica) close() error {
	_ = r.Flush()
	_ = r.fail(ErrClosed)

	r.writer.Wait()

	r.mu.Lock()
	defer r.mu.Unlock()

	return errors.Join(closeFile(&r.segment), closeFile(&r.upload))
}

func closeFile(f **os.File) error {
	handle := *f
	if *f = nil; handle == nil {
		return nil
	}

	return handle.Close()
}
