package authority

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
)

// verifyMembership returns nil once this node may join Raft: either it has the store with which it voted before, or it
// is joining for the first time.
//
// A first join needs an answer from every other voter, because the missing voter could be the one that knows of an
// earlier store. All voters write the same initial configuration, so their order does not matter.
func (a *Authority) verifyMembership(ctx context.Context, s consensus.Store) error {
	started, err := s.HasState()
	if err != nil {
		return fmt.Errorf("check for Raft state in %s: %w: %s", a.config.Dir, err, consensus.ReplaceAdvice)
	}

	if a.identity.Roster != nil {
		if !started {
			return fmt.Errorf("join the quorum: this node has voted before, but its Raft log is empty: %s", consensus.ReplaceAdvice)
		}

		return a.awaitStoreConfirmation(ctx)
	}

	roster, err := a.awaitRoster(ctx)
	if err != nil {
		return err
	}

	// Write the log before the roster, so that a node with a roster always has a log.
	if err := a.raftConfig().Bootstrap(s); err != nil {
		return err
	}

	return a.saveRoster(roster)
}

// errStoreLost means that this node voted before with a store that is gone. It waits for the operator to restore its
// vote (replace_store.go).
var errStoreLost = errors.New("join the quorum: this node's store is not the one with which it voted")

// errNewVoter means that the quorum was formed without this node, which is a voter only in the configuration file.
var errNewVoter = errors.New("this node is a new voter and does not vote yet: once all nodes have the new configuration, see \"antlerctl voters\"")

// errStoreRetired means that the other voters' rosters have another store for this node, or none.
var errStoreRetired = errors.New("the store is no longer valid")

// awaitStoreConfirmation returns nil once another voter's roster has this node's store. One voter is enough, because a
// store is retired only when all other voters have recorded that. If none answers, there is no quorum to join anyway.
func (a *Authority) awaitStoreConfirmation(ctx context.Context) error {
	for {
		known, err := a.confirmStore(ctx)
		if err != nil || known {
			return err
		}

		a.update(func() {
			a.reason = "waiting for another voter to confirm that this node's store is still valid"
		})

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(a.config.Timing.RenewInterval):
		}
	}
}

// confirmStore queries all other voters concurrently. It returns false if none of them gave a usable answer.
func (a *Authority) confirmStore(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// A voter that has yet to join cannot confirm anything. A cluster that grows from one voter has no other.
	others := slices.DeleteFunc(a.otherVoters(), func(m Member) bool { return a.rosterEntry(m.Name) == "" })
	answers := make(chan *antlerv1.HelloResponse, len(others))

	for _, m := range others {
		go func() {
			answer, err := a.hello(ctx, m)
			if err != nil {
				answer = nil
			}

			answers <- answer
		}()
	}

	for range others {
		answer := <-answers

		switch {
		case !answer.GetTakenPart() || answer.GetGivenUp() || answer.GetClusterId() != a.config.ClusterID:
		case answer.GetKnownAs() == a.identity.Incarnation:
			return true, nil
		default:
			next := fmt.Sprintf("in favor of store %s: see \"antlerctl node replace %s\"", answer.GetKnownAs(), a.config.Self)
			if answer.GetKnownAs() == "" {
				next = fmt.Sprintf("when the node left the quorum: stop antlerd, move %s away, start antlerd, and see \"antlerctl voters\"", a.config.Dir)
			}

			return false, fmt.Errorf("join the quorum: %w: store %s of this node was retired %s", errStoreRetired, a.identity.Incarnation, next)
		}
	}

	return len(others) == 0, nil
}

// awaitRoster retries collectRoster until every other voter has answered.
func (a *Authority) awaitRoster(ctx context.Context) (map[string]string, error) {
	for {
		roster, waiting, err := a.collectRoster(ctx)
		if err != nil {
			return nil, err
		}

		if waiting == nil {
			return roster, nil
		}

		a.update(func() {
			a.reason = fmt.Sprintf("waiting for all voters before voting for the first time: %v", waiting)
			a.voteError = nil

			if errors.Is(waiting, errStoreLost) || errors.Is(waiting, errNewVoter) {
				a.voteError = waiting
			}
		})

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(a.config.Timing.RenewInterval):
		}
	}
}

// collectRoster queries each other voter once. waiting is the reason for a retry; err is a permanent failure.
func (a *Authority) collectRoster(ctx context.Context) (roster map[string]string, waiting, err error) {
	roster = map[string]string{a.config.Self: a.identity.Incarnation}

	for _, m := range a.otherVoters() {
		answer, err := a.hello(ctx, m)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.Name, err), nil
		}

		if answer.GetClusterId() != a.config.ClusterID {
			return nil, nil, fmt.Errorf("join the quorum: %s belongs to cluster %s, but this node to %s: correct the configuration of one of them", m.Name, answer.GetClusterId(), a.config.ClusterID)
		}

		if answer.GetTakenPart() && answer.GetKnownAs() == "" {
			return nil, fmt.Errorf("join the quorum: %w", errNewVoter), nil
		}

		if answer.GetTakenPart() && answer.GetKnownAs() != a.identity.Incarnation {
			return nil, fmt.Errorf("%w: %s knows %s with store %s: %s", errStoreLost, m.Name, a.config.Self, answer.GetKnownAs(), consensus.ReplaceAdvice), nil
		}

		if answer.GetIncarnation() == "" {
			return nil, fmt.Errorf("%s has no usable store yet", m.Name), nil
		}

		roster[m.Name] = answer.GetIncarnation()
	}

	return roster, nil, nil
}

// hello asks another voter for its store, and for its roster entry of this node.
func (a *Authority) hello(ctx context.Context, m Member, options ...grpc.CallOption) (*antlerv1.HelloResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, a.config.Timing.RaftIO)
	defer cancel()

	voter, err := a.peers.call(m.Name)
	if err != nil {
		return nil, err
	}

	answer, err := voter.Hello(ctx, &antlerv1.HelloRequest{
		ClusterId:   a.config.ClusterID,
		Incarnation: a.identity.Incarnation,
	}, options...)
	if err != nil {
		voter.failed(err)

		return nil, fmt.Errorf("query the voter's store: %w", err)
	}

	return answer, nil
}

// saveRoster persists the voters' initial stores. It must succeed before this node votes.
func (a *Authority) saveRoster(roster map[string]string) error {
	a.identityMu.Lock()
	defer a.identityMu.Unlock()

	id := a.identity
	id.Roster, id.SharedLog = roster, a.config.Engine != nil

	if err := id.save(a.config.Dir); err != nil {
		return fmt.Errorf("join the quorum: %w", err)
	}

	a.config.Logger.Info("joining the quorum for the first time", zap.Int("voters", len(roster)))
	a.update(func() { a.identity, a.reason, a.voteError = id, "", nil })

	return nil
}
