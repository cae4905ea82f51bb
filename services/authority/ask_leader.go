package authority

import (
	"context"
	"fmt"
	"time"

	"antler/services/authority/fsm"
)

// leaderWait is what the leader gets for all steps of what a person asks for;
// leaderPatience is how long the person waits for an election to end.
const (
	leaderWait     = 20 * time.Second
	leaderPatience = 5 * time.Second
)

// leaderAnswer is one that only the leader can give.
type leaderAnswer interface {
	GetNotLeader() bool
	GetLeader() string
}

// askLeader has the leader do what a person asks for, each step of which can be repeated.
// While the leadership moves, it is asked again.
func askLeader[A leaderAnswer](ctx context.Context, a *Authority, call func(ctx context.Context, to string) (A, error)) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()

	patience := a.config.Now().Add(leaderPatience)

	for {
		answer, found, err := askLeaderOnce(ctx, a, call)

		switch {
		case found && err == nil:
			return answer, nil
		case a.config.Now().Before(patience):
		case err != nil:
			return answer, fmt.Errorf("%w: ask again: every step can be repeated", err)
		default:
			return answer, fsm.Reject(fsm.ErrNoLeader, "the quorum has no leader: bring back enough of the other voters first")
		}

		select {
		case <-ctx.Done():
			return answer, ctx.Err()
		case <-time.After(proposeAgain):
		}
	}
}

// askLeaderOnce asks who is taken for the leader, and whom that one names instead. It
// reports false if none of them leads.
func askLeaderOnce[A leaderAnswer](ctx context.Context, a *Authority, call func(ctx context.Context, to string) (A, error)) (answer A, found bool, err error) {
	to := a.knownLeader()

	for range len(a.config.Members) {
		if to == "" {
			break
		}

		answer, err = call(ctx, to)
		if err != nil {
			a.forgetLeader(to)

			return answer, false, fmt.Errorf("ask the leader %s: %w", to, err)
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
