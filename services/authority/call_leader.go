package authority

import (
	"context"
	"fmt"
	"time"

	"antler/services/authority/fsm"
)

// leaderCallTimeout limits all steps of an operator's request together. electionWait is how long the request is
// retried while no leader is available.
const (
	leaderCallTimeout = 20 * time.Second
	electionWait      = 5 * time.Second
)

// leaderResponse is the response to an RPC that only the leader serves.
type leaderResponse interface {
	GetNotLeader() bool
	GetLeader() string
}

// callLeader sends an operator's request to the leader, and retries during a leadership change. Each step of the
// request must be idempotent.
func callLeader[A leaderResponse](ctx context.Context, a *Authority, call func(ctx context.Context, to string) (A, error)) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderCallTimeout)
	defer cancel()

	retryUntil := a.config.Now().Add(electionWait)

	for {
		answer, found, err := callLeaderOnce(ctx, a, call)

		switch {
		case found && err == nil:
			return answer, nil
		case a.config.Now().Before(retryUntil):
		case err != nil:
			return answer, fmt.Errorf("%w: retry the command; every step is idempotent", err)
		default:
			return answer, fsm.Reject(fsm.ErrNoLeader, "the quorum has no leader: bring back a majority of the voters first")
		}

		select {
		case <-ctx.Done():
			return answer, ctx.Err()
		case <-time.After(proposeRetryInterval):
		}
	}
}

// callLeaderOnce calls the known leader, and follows redirects. found is false if it reached no leader.
func callLeaderOnce[A leaderResponse](ctx context.Context, a *Authority, call func(ctx context.Context, to string) (A, error)) (answer A, found bool, err error) {
	to := a.knownLeader()

	for range len(a.config.Members) {
		if to == "" {
			break
		}

		answer, err = call(ctx, to)
		if err != nil {
			a.forgetLeader(to)

			return answer, false, fmt.Errorf("call the leader %s: %w", to, err)
		}

		if !answer.GetNotLeader() {
			return answer, true, nil
		}

		if answer.GetLeader() == to {
			break
		}

		to = answer.GetLeader()
	}

	return answer, false, nil
}
