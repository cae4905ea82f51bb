package authority

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"antler/services/authority/consensus"
)

// confirm sees to it that a quorum has voted in no later term, each of its nodes at some
// moment after the renewal was sent that is to be answered. So everything that a former
// leader promised before is over when it returns nil.
//
// Three words count: that of the node which sent the renewal, with the term in which it
// follows; those of voters that answer a heartbeat now; and this node's own. Among three
// voters the first and the last are a quorum, and nobody needs to be asked.
func (l *leadership) confirm(ctx context.Context, from string, term uint64) error {
	if term > l.term {
		return fmt.Errorf("ask the quorum who leads: %s: %w", from, l.over(term))
	}

	voters := l.quorum.Voters()
	missing := len(voters)/2 + 1

	var others []raft.Server

	for _, v := range voters {
		switch {
		case string(v.ID) == l.quorum.Self.Name, string(v.ID) == from && term == l.term:
			missing--
		default:
			others = append(others, v)
		}
	}

	if err := l.askOthers(ctx, others, missing); err != nil {
		return fmt.Errorf("ask the quorum who leads: %w", err)
	}

	if !l.quorum.IsLeaderInTerm(l.term) {
		return fmt.Errorf("ask the quorum who leads: this node doesn't any more, its term %d is over", l.term)
	}

	return nil
}

// over says that a voter is in a later term. This node's Raft hears of that as soon as it
// tells the voter something.
func (l *leadership) over(term uint64) error {
	l.quorum.Raft.Barrier(l.timing.ApplyTimeout)

	return fmt.Errorf("term %d is over, there is %d", l.term, term)
}

// askOthers returns when as many of the voters as are missing have answered a heartbeat.
func (l *leadership) askOthers(ctx context.Context, voters []raft.Server, missing int) error {
	if missing <= 0 {
		return nil
	}

	answers := make(chan error, len(voters))

	for _, v := range voters {
		go func() { answers <- l.ask(v) }()
	}

	var failures []error

	for asked := len(voters); missing > 0; asked-- {
		if missing > asked {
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

// ask the voter whether it follows this node in this term.
func (l *leadership) ask(v raft.Server) error { return l.askFor(v, 0) }

// askFor asks the node whether it follows this one and has the entry of this term, and with it
// all before; 0 is for none.
func (l *leadership) askFor(v raft.Server, index uint64) error {
	q := l.quorum
	if !q.IsLeaderInTerm(l.term) {
		return consensus.ErrTermEnded // as with a heartbeat that was held back
	}

	var answer raft.AppendEntriesResponse

	request := &raft.AppendEntriesRequest{RPCHeader: q.Header(), Term: l.term, Leader: q.Header().Addr}
	if index != 0 {
		request.PrevLogEntry, request.PrevLogTerm = index, l.term
	}

	err := q.Transport.SendHeartbeat(v.ID, v.Address, request, &answer)

	switch {
	case err != nil:
		return fmt.Errorf("ask %s: %w", v.ID, err)
	case answer.Term > l.term:
		return fmt.Errorf("ask %s: %w", v.ID, l.over(answer.Term))
	case !answer.Success && index != 0:
		return fmt.Errorf("ask %s: its log ends at entry %d of %d", v.ID, answer.LastLog, index)
	case !answer.Success:
		return fmt.Errorf("ask %s: it doesn't follow this node in term %d", v.ID, l.term)
	}

	q.Transport.AckHeartbeat(v.ID, l.term)

	return nil
}
