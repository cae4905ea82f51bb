package authority

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
)

// commitRetryInterval is the delay before the retry of a change that reached no leader. Clients are waiting.
const commitRetryInterval = 10 * time.Millisecond

// Commit appends a change to the Raft log, and returns its index once a majority has flushed it. It retries until the
// change is accepted or rejected (fsm.Rejection), or ctx is done.
func (a *Authority) Commit(ctx context.Context, c fsm.Change) (index uint64, err error) {
	request := &antlerv1.CommitRequest{Change: c.Encode()}

	for {
		answer, err := a.commitOnce(ctx, request)

		switch {
		case err != nil:
		case answer.GetNotLeader():
			err = errNotLeader
		case answer.GetRejectionCode() != "":
			return 0, &fsm.Rejection{Code: fsm.Code(answer.GetRejectionCode()), Detail: answer.GetRejectionDetail()}
		default:
			return answer.GetIndex(), nil
		}

		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("commit in epoch %d: no answer from the quorum (%w): %w", c.Epoch, err, ctx.Err())
		case <-time.After(commitRetryInterval):
		}
	}
}

func (a *Authority) commitOnce(ctx context.Context, request *antlerv1.CommitRequest) (*antlerv1.CommitResponse, error) {
	to := a.knownLeader()
	if to == "" {
		return nil, errNotLeader
	}

	// A slow disk is no reason to repeat the change, so the timeout is long. A change of the leader ends the call.
	ctx, cancel := a.peers.leaderContext(ctx, to, leaderCallTimeout)
	defer cancel()

	if to == a.config.Self {
		return a.serveCommit(ctx, to, request)
	}

	leader, err := a.peers.call(to)
	if err != nil {
		return nil, err
	}

	return leader.Commit(ctx, request)
}

// serveCommit applies a change, if this node is the leader.
func (a *Authority) serveCommit(ctx context.Context, from string, request *antlerv1.CommitRequest) (*antlerv1.CommitResponse, error) {
	l, _ := a.leadership()
	if l == nil || a.config.Engine == nil {
		return &antlerv1.CommitResponse{NotLeader: true}, nil
	}

	out := l.commit(ctx, from, request.GetChange())

	if rejection, ok := errors.AsType[*fsm.Rejection](out.Err); ok {
		return &antlerv1.CommitResponse{RejectionCode: string(rejection.Code), RejectionDetail: rejection.Detail}, nil
	}

	return &antlerv1.CommitResponse{Index: out.Index}, out.Err
}

func (l *leadership) commit(ctx context.Context, from string, raw []byte) consensus.Result {
	c, err := fsm.DecodeChange(raw)
	if err != nil {
		return consensus.Result{Err: err}
	}

	switch state, _ := l.raftNode.FSM.Read(); {
	case c.Epoch > state.Epoch:
		return consensus.Result{Err: errNotLeader} // another leader has granted that epoch
	case c.Epoch == state.Epoch && from != state.Holder:
		return consensus.Result{Err: fsm.Reject(fsm.ErrNotHolder, "commit in epoch %d by %s: the holder is %q", c.Epoch, from, state.Holder)}
	}

	future := l.raftNode.Raft.Apply(raw, 0)
	if err := consensus.Await(ctx, future); err != nil {
		return consensus.Result{Err: fmt.Errorf("commit to the quorum: %w", err)}
	}

	// The proposer waits until it has applied such a change itself, and learns of the commit from the next entry.
	if from != l.raftNode.Self.Name && c.Op != fsm.OpAppend {
		l.raftNode.Raft.Barrier(commitRetryInterval)
	}

	out, ok := future.Response().(consensus.Result)
	if !ok {
		out.Err = fmt.Errorf("commit to the quorum: unexpected response type %T", future.Response())
	}

	return out
}

// Commit implements antlerv1.PeerServiceServer.
func (p *PeerServer) Commit(ctx context.Context, r *antlerv1.CommitRequest) (*antlerv1.CommitResponse, error) {
	from, err := p.authenticate(ctx)
	if err != nil {
		return nil, err
	}

	answer, err := p.authority.serveCommit(ctx, from, r)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	return answer, nil
}
