package raftengine

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
	"antler/services/raftengine/replica"
)

// Quorum is the authority, as far as the engine needs it.
type Quorum interface {
	// Commit returns the log index of the change once it is committed, or a *fsm.Rejection.
	Commit(ctx context.Context, c fsm.Change) (uint64, error)
	// FetchImage writes the result of Engine.WriteImage on another node to w.
	FetchImage(ctx context.Context, w io.Writer, node string, lineage, version uint64) error
}

// Engine is this node's part of the raft engine. Set its fields before the first call.
type Engine struct {
	// Self is this node's name.
	Self   string
	Quorum Quorum
	// Dir holds the store and the data directory, once Mount has returned nil.
	Dir   string
	Mount func(ctx context.Context) error
	// Socket is where mfsmaster commits. Owner is mfsmaster's user and group ID.
	Socket string
	Owner  int
	Logger *zap.Logger

	// committing counts the requests of mfsmaster in progress, and committed those that have finished.
	committing, committed atomic.Int64
	// seenCommitted is the value of committed at the last call of Committing.
	seenCommitted atomic.Int64

	mu sync.Mutex
	// replica is the last store that was opened, and openErr is the error of the last attempt.
	replica *replica.Replica
	openErr error
	// opened is closed and replaced after each attempt.
	opened chan struct{}
}

// DataDir returns the MooseFS data directory.
func (e *Engine) DataDir() string { return filepath.Join(e.Dir, replica.DataDir) }

// OpenStore implements authority.Engine.
func (e *Engine) OpenStore(ctx context.Context, incarnation string, fresh bool) (store consensus.Store, err error) {
	var opened *replica.Replica

	if err = e.Mount(ctx); err == nil {
		opened, store, err = replica.Open(replica.Options{
			Dir: e.Dir, Incarnation: incarnation, Fresh: fresh, Owner: e.Owner, Logger: consensus.NewLogger(e.Logger),
		})
	}

	e.mu.Lock()
	defer e.mu.Unlock()

	if e.replica, e.openErr = opened, err; e.opened != nil {
		close(e.opened)
		e.opened = nil
	}

	return store, err
}

// errNotOpen means that the store has not been opened yet.
var errNotOpen = errors.New("the metadata replica is not open")

// watch returns the replica, or why it cannot be used, and a channel that is closed when it is opened again.
func (e *Engine) watch() (r *replica.Replica, reopened <-chan struct{}, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.opened == nil {
		e.opened = make(chan struct{})
	}

	switch {
	case e.openErr != nil:
		err = e.openErr
	case e.replica == nil:
		err = errNotOpen
	default:
		err = e.replica.Err()
	}

	return e.replica, e.opened, err
}

// current returns the replica, or why it cannot be used.
func (e *Engine) current() (*replica.Replica, error) {
	r, _, err := e.watch()

	return r, err
}

// held returns the replica and the state that it has applied, in which this node is the holder.
func (e *Engine) held() (*replica.Replica, fsm.State, error) {
	r, err := e.current()
	if err != nil {
		return nil, fsm.State{}, err
	}

	state, _ := r.State()
	if state.Holder != e.Self {
		return nil, state, fsm.Reject(fsm.ErrNotHolder, "%s does not hold epoch %d", e.Self, state.Epoch)
	}

	return r, state, nil
}

// commitAndApply commits a change other than an append, and waits until the replica has applied it.
func (e *Engine) commitAndApply(ctx context.Context, r *replica.Replica, c fsm.Change) (fsm.State, error) {
	index, err := e.Quorum.Commit(ctx, c)
	if err != nil {
		return fsm.State{}, err
	}

	return r.AwaitIndex(ctx, index)
}

// Run serves mfsmaster's commits and keeps the image current, until ctx is done.
func (e *Engine) Run(ctx context.Context) error {
	listener, err := e.listen(ctx)
	if err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)

	group.Go(func() error { return e.serveCommits(ctx, listener) })
	group.Go(func() error { return e.updateImages(ctx) })

	return group.Wait()
}
