package authority

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
)

// After a failure of its store, a voter retries with a delay that doubles between these limits. The disk may return, or
// have space again.
const (
	minStoreRetry = time.Second
	maxStoreRetry = 15 * time.Second
)

// voterLoop runs the voter until ctx is done. id and err are the results of startRun.
func (a *Authority) voterLoop(ctx context.Context, id identity, err error) error {
	listener := consensus.ShareListener(a.config.Listener)
	defer listener.Close()

	for delay := minStoreRetry; ; delay = min(2*delay, maxStoreRetry) {
		began := time.Now()

		if err == nil {
			err = a.runVoter(ctx, id, listener)
		}

		if ctx.Err() != nil {
			return nil
		}

		if time.Since(began) > maxStoreRetry {
			delay = minStoreRetry
		}

		a.disableVoting(err)

		select {
		case <-ctx.Done():
			return nil
		case done := <-a.resetRequests:
			id, err = a.newStore()
			done <- err

			delay = minStoreRetry
		case <-time.After(delay):
			if err = nil; id.Incarnation == "" {
				id, err = a.startRun()
			}
		}
	}
}

// disableVoting records why this node stays out of Raft. Everything else keeps running.
func (a *Authority) disableVoting(err error) {
	a.update(func() {
		if a.voteError == nil || a.voteError.Error() != err.Error() {
			a.config.Logger.Error("this node does not vote", zap.Error(err))
		}

		a.voteError, a.storeUnusable = err, true
	})
}

// newStore moves the unusable store aside, and returns the identity of a new one.
func (a *Authority) newStore() (identity, error) {
	a.identityMu.Lock()
	defer a.identityMu.Unlock()

	a.mu.Lock()
	id := identity{Incarnation: rand.Text(), ClusterID: a.config.ClusterID, Node: a.config.Self, Run: a.identity.Run}
	a.mu.Unlock()

	archive := a.config.Dir + ".replaced"

	err := errors.Join(os.MkdirAll(a.config.Dir, 0o700), os.RemoveAll(archive))
	if err == nil {
		err = os.Rename(a.config.Dir, archive)
	}

	if err == nil {
		err = os.Mkdir(a.config.Dir, 0o700)
	}

	if err == nil {
		err = id.save(a.config.Dir)
	}

	if err != nil {
		return identity{}, fmt.Errorf("create a new Raft store: %w", err)
	}

	a.config.Logger.Info("moved the unusable Raft store aside", zap.String("to", archive))
	a.update(func() { a.identity, a.storeUnusable = identity{Run: id.Run}, false })

	return id, nil
}

// ResetStore implements antlerv1.PeerServiceServer. A node that votes never accepts the request.
func (p *PeerServer) ResetStore(ctx context.Context, _ *antlerv1.ResetStoreRequest) (*antlerv1.ResetStoreResponse, error) {
	if _, err := p.authenticate(ctx); err != nil {
		return nil, err
	}

	done := make(chan error, 1)

	select {
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case p.authority.resetRequests <- done:
	}

	if err := <-done; err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}

	return &antlerv1.ResetStoreResponse{}, nil
}

// resetStoreTimeout is the time in which a node must have opened its new store. It fits into leaderCallTimeout.
const resetStoreTimeout = 10 * time.Second

// resetStoreOn makes a voter replace its unusable store with an empty one, and returns the new store's incarnation.
func (a *Authority) resetStoreOn(ctx context.Context, node string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, resetStoreTimeout)
	defer cancel()

	voter, err := a.peers.call(node)
	if err == nil {
		_, err = voter.ResetStore(ctx, &antlerv1.ResetStoreRequest{})
	}

	for err == nil {
		var answer *antlerv1.HelloResponse

		answer, err = a.hello(ctx, Member{Name: node})

		switch {
		case answer.GetUnusable() != "":
			err = errors.New(answer.GetUnusable())
		case answer.GetIncarnation() != "":
			return answer.GetIncarnation(), nil
		default:
			time.Sleep(proposeRetryInterval)
		}
	}

	return "", fmt.Errorf("give %s a new store: %w", node, err)
}
