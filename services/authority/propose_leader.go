package authority

import (
	"context"
	"crypto/rand"
	"errors"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
	"antler/services/authority/lease"
)

// servePropose submits a command to the quorum, if this node is the leader and the caller may propose the command.
func (a *Authority) servePropose(ctx context.Context, from string, r *antlerv1.ProposeRequest) (*antlerv1.ProposeResponse, error) {
	l, leader := a.leadership()
	if l == nil {
		return &antlerv1.ProposeResponse{NotLeader: true, Leader: leader}, nil
	}

	out := l.submit(ctx, a.config, from, r.GetCommand())
	answer := &antlerv1.ProposeResponse{Index: out.Index, Record: recordToWire(out.State)}

	if rejection := (*fsm.Rejection)(nil); errors.As(out.Err, &rejection) {
		answer.RejectionCode, answer.RejectionDetail = string(rejection.Code), rejection.Detail

		return answer, nil
	}

	if errors.Is(out.Err, errNotLeader) {
		return &antlerv1.ProposeResponse{NotLeader: true}, nil
	}

	return answer, out.Err
}

// submit applies a command after the checks that only the leader can make: the proposer and the lease.
func (l *leadership) submit(ctx context.Context, config Config, from string, raw []byte) consensus.Result {
	c, err := fsm.DecodeCommand(raw)
	if err == nil {
		err = l.admit(config, from, c)
	}

	if err != nil {
		state, index := l.raftNode.FSM.Read()

		return consensus.Result{State: state, Index: index, Err: err}
	}

	if c.Kind == fsm.KindForceGrant || c.Kind == fsm.KindRestore {
		c.Term = l.term

		return l.forceGrant(ctx, c)
	}

	if c.Kind == fsm.KindSetProfile {
		c.Change = rand.Text() // a retry gets a new ID, so that no two changes have the same

		return l.apply(ctx, c)
	}

	return l.applyRaw(ctx, raw)
}

// errOutdateDeferred is not a Rejection, so the holder retries with its I/O frozen.
var errOutdateDeferred = errors.New("the holder has lost contact with the quorum, and its peer may take over instead")

// admit enforces these rules. A node proposes the holder's commands only for itself. Only the leader's own loop
// proposes a consent or a grant. No grant is forced while a lease may be valid. Every voter supports a new timing
// profile. A holder that was itself cut off does not outdate its peer.
func (l *leadership) admit(config Config, from string, c fsm.Command) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	state, _ := l.raftNode.FSM.Read()

	switch c.Kind {
	case fsm.KindConsent, fsm.KindGrant, fsm.KindClearTarget, fsm.KindReplaceStore, fsm.KindSetReplicas, fsm.KindSettleProfile:
		return fsm.Reject(fsm.ErrNotHolder, "%s is decided by the Raft leader and cannot be proposed by %s", c.Kind, from)
	case fsm.KindForceGrant, fsm.KindRestore:
		if !l.lease.MayGrant(l.now(), state) {
			return fsm.Reject(fsm.ErrLeaseRunning, "%s epoch %d on %s: %s may still be serving: stop it first, or retry in %s", c.Kind, c.Epoch, c.Node, state.Holder, lease.GrantWait(l.timing, state))
		}

		// If the command names the wrong epoch, the state machine rejects it.
		l.lease.Close(c.Epoch - 1)

		return nil
	case fsm.KindSetProfile:
		return admitProfile(l.inputLocked(config, l.now(), state), c.Profile)
	case fsm.KindSetTarget, fsm.KindAcceptVersion, fsm.KindDiscard, fsm.KindMoveReplica:
		return nil
	}

	if c.Node != from {
		return fsm.Reject(fsm.ErrNotHolder, "%s for %s cannot be proposed by %s", c.Kind, c.Node, from)
	}

	if c.Kind == fsm.KindOutdate && c.Epoch == state.Epoch && l.inputLocked(config, l.now(), state).DefersOutdate() {
		return errOutdateDeferred
	}

	if c.Kind == fsm.KindRelease && !l.lease.Release(c.Epoch, c.Run) {
		return fsm.Reject(fsm.ErrStaleRun, "release epoch %d: antlerd on %s has restarted since it sent the release", c.Epoch, from)
	}

	return nil
}

// forceGrant applies a grant that the operator has forced. See grant.
func (l *leadership) forceGrant(ctx context.Context, c fsm.Command) consensus.Result {
	// Wait for the result even if the caller disconnects. While the outcome is unknown the epoch stays closed, and its
	// holder gets no renewal for the rest of the term. Only a stuck state machine exceeds this timeout.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), forceGrantTimeoutFactor*l.timing.ApplyTimeout)
	defer cancel()

	out := l.apply(ctx, c)
	l.reopenIfNotApplied(c.Epoch-1, out.Err)

	return out
}

// forceGrantTimeoutFactor times ApplyTimeout is the timeout of a forced grant. A command waits at most one
// ApplyTimeout to be enqueued, and a leader without a quorum steps down sooner than that.
const forceGrantTimeoutFactor = 3
