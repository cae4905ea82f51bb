package consensus

import (
	"io"

	"github.com/hashicorp/raft"

	"antler/services/authority/fsm"
)

// Replay returns the position that the changelog would reach if the entries from first to last were all committed.
// state is the encoded state before them, or empty.
func Replay(state []byte, log raft.LogStore, first, last uint64) (end fsm.Log, err error) {
	machine := NewStateMachine(func() {}).WithChangelog(noFiles{})

	if len(state) > 0 {
		machine.state, _, err = fsm.DecodeState(state)
	}

	for index := first; err == nil && index <= last; index++ {
		var entry raft.Log

		if err = log.GetLog(index, &entry); err == nil && entry.Type == raft.LogCommand {
			machine.Apply(&entry)
		}
	}

	return machine.state.Log, err
}

// noFiles is a Changelog that ignores the changes.
type noFiles struct{}

func (noFiles) Apply(uint64, fsm.State, *fsm.Change) {}

func (noFiles) Snapshot(state []byte) (raft.FSMSnapshot, error) { return encodedSnapshot(state), nil }

func (noFiles) Restore(from io.Reader) ([]byte, error) { return io.ReadAll(from) }
