package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"antler/services/authority/fsm"
)

// Changelog keeps the metadata's files in step with the state. Raft calls it from one goroutine.
type Changelog interface {
	// Apply is called with the state after each entry. change is nil unless the entry is a change that took effect.
	Apply(index uint64, state fsm.State, change *fsm.Change)
	// Snapshot returns a snapshot of the files and the encoded state.
	Snapshot(state []byte) (raft.FSMSnapshot, error)
	// Restore returns the files to a snapshot, and returns the encoded state in it.
	Restore(from io.Reader) (state []byte, err error)
}

// StateMachine is the raft.FSM around fsm.State.
type StateMachine struct {
	// onChange is called after each change, without the lock held.
	onChange func()
	// changelog may be nil.
	changelog Changelog

	mu    sync.Mutex
	state fsm.State
	index uint64
}

var _ raft.FSM = (*StateMachine)(nil)

// NewStateMachine returns a state machine with the zero state. It calls onChange after each command and each restore.
func NewStateMachine(onChange func()) *StateMachine { return &StateMachine{onChange: onChange} }

// WithChangelog makes the state machine accept metadata changes, and keep the changelog in step. It returns r.
func (r *StateMachine) WithChangelog(changelog Changelog) *StateMachine {
	r.changelog = changelog

	return r
}

// Result is the response of a Raft apply future: the state and log index after the command, and the error, if any.
type Result struct {
	State fsm.State
	Index uint64
	Err   error
}

// Apply implements raft.FSM.
func (r *StateMachine) Apply(entry *raft.Log) any {
	if r.changelog != nil && fsm.IsChange(entry.Data) {
		return r.applyChange(entry)
	}

	out := r.apply(entry)
	if r.changelog != nil {
		r.changelog.Apply(out.Index, out.State, nil)
	}

	r.onChange()

	return out
}

func (r *StateMachine) applyChange(entry *raft.Log) Result {
	state, _ := r.Read()
	applied := false

	c, err := fsm.DecodeChange(entry.Data)
	if err == nil {
		state, applied, err = state.ApplyChange(c)
	}

	// Appends are frequent and concern nobody else, so they neither advance the index nor wake the watchers.
	notable := applied && c.Op != fsm.OpAppend && c.Op != fsm.OpInstallData

	r.mu.Lock()
	if r.state = state; notable {
		r.index = entry.Index
	}
	r.mu.Unlock()

	if applied {
		r.changelog.Apply(entry.Index, state, &c)
	} else {
		r.changelog.Apply(entry.Index, state, nil)
	}

	if notable {
		r.onChange()
	}

	return Result{State: state, Index: entry.Index, Err: err}
}

func (r *StateMachine) apply(entry *raft.Log) Result {
	c, err := fsm.DecodeCommand(entry.Data)

	r.mu.Lock()
	defer r.mu.Unlock()

	r.index = entry.Index

	// A leader proposes a grant because its in-memory lease tracking shows that the last lease has expired. If it lost
	// and regained the leadership before the proposal entered the log, another leader may have extended that lease in
	// between.
	if err == nil && isGrant(c.Kind) && c.Term != entry.Term {
		err = fsm.Reject(fsm.ErrStaleTerm, "%s of epoch %d to %s was decided in Raft term %d, but logged in term %d", c.Kind, c.Epoch, c.Node, c.Term, entry.Term)
	}

	if err == nil {
		r.state, err = r.state.Apply(c)
	}

	return Result{State: r.state, Index: r.index, Err: err}
}

// isGrant reports whether a command of this kind starts an epoch.
func isGrant(k fsm.Kind) bool {
	return k == fsm.KindGrant || k == fsm.KindForceGrant || k == fsm.KindRestore
}

// Read returns the state and the log index of the last applied command.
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

	if r.changelog != nil {
		return r.changelog.Snapshot(raw)
	}

	return encodedSnapshot(raw), nil
}

// Restore implements raft.FSM.
func (r *StateMachine) Restore(from io.ReadCloser) error {
	read := io.ReadAll
	if r.changelog != nil {
		read = r.changelog.Restore
	}

	raw, err := read(from)
	if err := errors.Join(err, from.Close()); err != nil {
		return fmt.Errorf("restore Raft snapshot: %w", err)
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

// encodedSnapshot is a snapshot that is ready to be persisted.
type encodedSnapshot []byte

// Persist implements raft.FSMSnapshot.
func (e encodedSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(e); err != nil {
		return errors.Join(fmt.Errorf("write Raft snapshot: %w", err), sink.Cancel())
	}

	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (encodedSnapshot) Release() {}
