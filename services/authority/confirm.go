package authority

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"antler/services/authority/consensus"
)

// confirmLeadership verifies that each node of a quorum, at some time after the renewal was sent, had not voted in a
// later term. If it returns nil, any later leader is elected after the renewal was sent, which the safety argument in
// package lease relies on.
//
// Three kinds of votes count: the sender's, if its renewal has this leader's term; those of the voters that answer a
// heartbeat now; and this node's own. With three voters, the sender and this node are a quorum, so no heartbeat is
// needed.
func (l *leadership) confirmLeadership(ctx context.Context, from string, term uint64) error {
	if term > l.term {
		return fmt.Errorf("confirm leadership: %s: %w", from, l.superseded(term))
	}

	voters := l.raftNode.Voters()
	missing := len(voters)/2 + 1

	var others []raft.Server

	for _, v := range voters {
		switch {
		case string(v.ID) == l.raftNode.Self.Name, string(v.ID) == from && term == l.term:
			missing--
		default:
			others = append(others, v)
		}
	}

	if err := l.awaitAcks(ctx, others, missing); err != nil {
		return fmt.Errorf("confirm leadership: %w", err)
	}

	if !l.raftNode.IsLeaderInTerm(l.term) {
		return fmt.Errorf("confirm leadership: term %d has ended", l.term)
	}

	return nil
}

// superseded returns the error for a voter that is in a later term. It also appends a barrier, because this node's
// Raft learns of that term only when it sends the voter a request.
func (l *leadership) superseded(term uint64) error {
	l.raftNode.Raft.Barrier(l.timing.ApplyTimeout)

	return fmt.Errorf("term %d has ended; term %d has started", l.term, term)
}

// awaitAcks sends a heartbeat to the voters, and returns nil once the missing number of them have acknowledged it.
func (l *leadership) awaitAcks(ctx context.Context, voters []raft.Server, missing int) error {
	if missing <= 0 {
		return nil
	}

	answers := make(chan error, len(voters))

	for _, v := range voters {
		go func() { answers <- l.checkFollows(v) }()
	}

	var failures []error

	for outstanding := len(voters); missing > 0; outstanding-- {
		if missing > outstanding {
			return errors.Join(failures...)
		}

		select {
		case <-ctx.Done():
			return errors.Join(append(failures, ctx.Err())...)
		case err := <-answers:
			if err == nil {
				missing--
			} else {
				failures = append(failures, err)
			}
		}
	}

	return nil
}

// checkFollows verifies that the voter follows this leader in this term.
func (l *leadership) checkFollows(v raft.Server) error { return l.checkCaughtUp(v, 0) }

// checkCaughtUp verifies that the node follows this leader and has this term's entry at index, and therefore all
// earlier entries. An index of 0 skips the log check.
func (l *leadership) checkCaughtUp(v raft.Server, index uint64) error {
	raftNode := l.raftNode
	if !raftNode.IsLeaderInTerm(l.term) {
		return consensus.ErrTermEnded // the same rule as for a delayed heartbeat
	}

	var answer raft.AppendEntriesResponse

	request := &raft.AppendEntriesRequest{RPCHeader: raftNode.Header(), Term: l.term, Leader: raftNode.Header().Addr}
	if index != 0 {
		request.PrevLogEntry, request.PrevLogTerm = index, l.term
	}

	err := raftNode.Transport.SendHeartbeat(v.ID, v.Address, request, &answer)

	switch {
	case err != nil:
		return fmt.Errorf("heartbeat to %s: %w", v.ID, err)
	case answer.Term > l.term:
		return fmt.Errorf("heartbeat to %s: %w", v.ID, l.superseded(answer.Term))
	case !answer.Success && index != 0:
		return fmt.Errorf("heartbeat to %s: its log ends at entry %d of %d", v.ID, answer.LastLog, index)
	case !answer.Success:
		return fmt.Errorf("heartbeat to %s: it does not follow this node in term %d", v.ID, l.term)
	}

	raftNode.Transport.AckHeartbeat(v.ID, l.term)

	return nil
}
