package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// poolSize is the number of idle connections that Raft's transport keeps to each voter.
const poolSize = 3

// RequestVote implements raft.Transport.
func (t *CoalescingTransport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse,
) error {
	return t.retryStale(func() error { return t.NetworkTransport.RequestVote(id, target, request, response) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *CoalescingTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, request *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse,
) error {
	return t.retryStale(func() error { return t.NetworkTransport.RequestPreVote(id, target, request, response) })
}

// retryStale repeats an idempotent request that fails quickly, until it has had a new connection. Connections between
// followers are idle, so those to a node that has rebooted are found dead only in the next election. Raft asks for each
// vote once, and would wait for another election timeout.
func (t *CoalescingTransport) retryStale(request func() error) error {
	const stale = poolSize + 1 // and the spare

	began := time.Now()
	err := request()

	for retries := 0; err != nil && retries < stale && time.Since(began) < t.interval; retries++ {
		err = request()
	}

	return err
}
