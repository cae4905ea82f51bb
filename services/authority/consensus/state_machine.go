package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"antler/services/authority/fsm"
)

// StateMachine is the record as Raft applies it on this voter.
type StateMachine struct {
	// onChange is called after each change, without the lock held.
	onChange func()

	mu    sync.Mutex
	state fsm.State
	index uint64
}

var _ raft.FSM = (*StateMachine)(nil)

// NewStateMachine returns a state machine with the zero state. It calls onChange after each command and each restore.
func NewStateMachine(onChange func()) *StateMachine { return &StateMachine{onChange: onChange} }

// Result is what Apply returns through Raft's future.
type Result struct {
	State fsm.State
	Index uint64
	Err   error
}

// Apply implements raft.FSM.
func (r *StateMachine) Apply(entry *raft.Log) any {
	out := r.apply(entry)
	r.onChange()

	return out
}

func (r *StateMachine) apply(entry *raft.Log) Result {
	c, err := fsm.DecodeCommand(entry.Data)

	r.mu.Lock()
	defer r.mu.Unlock()

	r.index = entry.Index

	// A grant is proposed by a leader that knows, in its memory, that the last
	// lease is over. If it lost the leadership and won it again before the
	// proposal got into the log, others may have extended that lease between.
	if err == nil && grants(c.Kind) && c.Term != entry.Term {
		err = fsm.Reject(fsm.ErrStaleTerm, "%s of epoch %d to %s was decided in Raft term %d, this is %d", c.Kind, c.Epoch, c.Node, c.Term, entry.Term)
	}

	if err == nil {
		r.state, err = r.state.Apply(c)
	}

	return Result{State: r.state, Index: r.index, Err: err}
}

// grants reports whether a command of the kind makes somebody the holder.
func grants(k fsm.Kind) bool {
	return k == fsm.KindGrant || k == fsm.KindForceGrant || k == fsm.KindRestore
}

// Read returns the record and the index of the last command in it.
func (r *StateMachine) Read() (fsm.State, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()

	return r.state, r.index
}

// Snapshot implements raft.FSM.
func (r *StateMachine) Snapshot() (raft.FSMSnapshot, error) {
	state, index := r.Read()

	raw, err := fsm.EncodeState(state, index)
	if err != nil {
		return nil, err
	}

	return encoded(raw), nil
}

// Restore implements raft.FSM.
func (r *StateMachine) Restore(from io.ReadCloser) error {
	raw, err := io.ReadAll(from)
	if err := errors.Join(err, from.Close()); err != nil {
		return fmt.Errorf("restore the record: %w", err)
	}

	state, index, err := fsm.DecodeState(raw)
	if err != nil {
		return err
	}

	r.mu.Lock()
	r.state, r.index = state, index
	r.mu.Unlock()

	r.onChange()

	return nil
}

// encoded is a snapshot on its way to the disk.
type encoded []byte

// Persist implements raft.FSMSnapshot.
func (e encoded) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(e); err != nil {
		return errors.Join(fmt.Errorf("write a snapshot of the record: %w", err), sink.Cancel())
	}

	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (encoded) Release() {}
