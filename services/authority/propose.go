package authority

import (
	"context"
	"errors"
	"fmt"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/fsm"
)

// proposeRetryInterval is the delay before the retry of a proposal that reached no leader, or whose outcome is
// unknown.
const proposeRetryInterval = 100 * time.Millisecond

// propose sends a command to the leader. It returns nil if the command was applied, or if done reports that the state
// already has its effect; otherwise it returns the Rejection. If ctx is done first, it returns the context's error,
// and the command may or may not be applied.
//
// propose retries while the outcome is unknown, so the command must be idempotent.
func (a *Authority) propose(ctx context.Context, c fsm.Command, done func(fsm.State) bool) error {
	raw, err := c.Encode()
	if err != nil {
		return err
	}

	last := errors.New("no leader is known")

	for {
		answer, err := a.proposeOnce(ctx, raw)
		if err == nil && answer.GetNotLeader() {
			err = errors.New("the quorum has no leader")
		}

		if err == nil {
			return a.handleProposeResponse(answer, done)
		}

		if ctx.Err() == nil {
			last = err
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("%s in epoch %d: no answer from the quorum (%w): %w", c.Kind, c.Epoch, last, ctx.Err())
		case <-time.After(proposeRetryInterval):
		}
	}
}

// proposeOnce sends the command to the known leader, and follows redirects.
func (a *Authority) proposeOnce(ctx context.Context, raw []byte) (*antlerv1.ProposeResponse, error) {
	to := a.knownLeader()

	for range len(a.config.Members) {
		if to == "" {
			break
		}

		answer, err := a.callPropose(ctx, to, raw)
		if err != nil || !answer.GetNotLeader() || answer.GetLeader() == to {
			return answer, err
		}

		to = answer.GetLeader()
	}

	return &antlerv1.ProposeResponse{NotLeader: true}, nil
}

func (a *Authority) callPropose(ctx context.Context, to string, raw []byte) (*antlerv1.ProposeResponse, error) {
	ctx, cancel := a.peers.leaderContext(ctx, to, a.config.Timing.ApplyTimeout)
	defer cancel()

	request := &antlerv1.ProposeRequest{Command: raw}
	if to == a.config.Self {
		return a.servePropose(ctx, to, request)
	}

	leader, err := a.peers.call(to)
	if err != nil {
		return nil, err
	}

	answer, err := leader.Propose(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("propose to %s: %w", to, err)
	}

	return answer, nil
}

// handleProposeResponse adopts the state in the response, and returns the proposal's result.
func (a *Authority) handleProposeResponse(answer *antlerv1.ProposeResponse, done func(fsm.State) bool) error {
	state := recordFromWire(answer.GetRecord())

	a.mu.Lock()
	a.adoptStateLocked(state, answer.GetIndex())
	a.mu.Unlock()

	if answer.GetRejectionCode() == "" || done(state) {
		return nil
	}

	return &fsm.Rejection{Code: fsm.Code(answer.GetRejectionCode()), Detail: answer.GetRejectionDetail()}
}
