package consensus

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// CoalescingTransport is a Raft transport that coalesces heartbeats with lease renewals.
//
// Raft sends a heartbeat every tenth to fifth of the heartbeat timeout, which would be most of an idle cluster's CPU
// load. Every node already exchanges renewals with the leader, and they carry the same information:
//
//   - A voter's renewal has the term in which it follows the leader. That acknowledges the pending heartbeat to the
//     voter, which is then not sent.
//   - The answer to a renewal has the leader and its term. The voter passes it to its Raft as a heartbeat.
//
// Without renewals, each heartbeat is sent one interval after the previous one.
//
// Such an acknowledgement was produced at some time since the previous renewal, possibly before Raft issued the
// heartbeat. That is enough for Raft's check that the leader has contact with a quorum. It is not enough for
// raft.VerifyLeader, which assumes that the acknowledgement was produced after the call. Use confirmLeadership in
// package authority instead.
type CoalescingTransport struct {
	*raft.NetworkTransport

	interval time.Duration
	// SendHeartbeat sends a heartbeat over the network immediately.
	SendHeartbeat func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	// shutdown is closed when Raft is shutting down, and aborts the delayed heartbeats.
	shutdown <-chan struct{}
	// isLeader reports whether this node is still the leader of the term. It is set once Raft has started.
	isLeader atomic.Pointer[func(term uint64) bool]

	mu sync.Mutex
	// last is the time of the last heartbeat to each node, sent or coalesced.
	last    map[raft.ServerID]time.Time
	pending map[raft.ServerID]*pendingHeartbeat

	// handlerMu is held while handler processes a heartbeat derived from the answer to a renewal.
	handlerMu sync.Mutex
	handler   func(raft.RPC)
}

// pendingHeartbeat is a delayed heartbeat. acked is closed when the node has confirmed by other means that it follows
// this leader in the heartbeat's term.
type pendingHeartbeat struct {
	term  uint64
	acked chan struct{}
}

var (
	_ raft.Transport   = (*CoalescingTransport)(nil)
	_ raft.WithPreVote = (*CoalescingTransport)(nil)
	_ raft.WithClose   = (*CoalescingTransport)(nil)
)

// NewCoalescingTransport wraps t. It sends at most one heartbeat to each node per interval, unless the previous one
// failed. Closing shutdown aborts the delayed heartbeats.
func NewCoalescingTransport(t *raft.NetworkTransport, interval time.Duration, shutdown <-chan struct{}) *CoalescingTransport {
	return &CoalescingTransport{
		NetworkTransport: t, interval: interval, SendHeartbeat: t.AppendEntries, shutdown: shutdown,
		last: map[raft.ServerID]time.Time{}, pending: map[raft.ServerID]*pendingHeartbeat{},
	}
}

// AppendEntries implements raft.Transport.
func (t *CoalescingTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	if !IsHeartbeat(request) {
		return t.NetworkTransport.AppendEntries(id, target, request, response)
	}

	acked, err := t.delay(id, request.Term)
	if err != nil {
		return err
	}

	if acked {
		*response = raft.AppendEntriesResponse{Term: request.Term, Success: true}

		return nil
	}

	err = t.SendHeartbeat(id, target, request, response)
	if err != nil {
		t.resetDelay(id) // Raft's own backoff after a failure is enough
	}

	return err
}

// IsHeartbeat reports whether the request is a heartbeat, by the same fields as Raft's network transport.
func IsHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && r.LeaderCommitIndex == 0
}

// ErrTermEnded means that a heartbeat was not sent because this node no longer leads in its term. It does not indicate
// a failure.
var ErrTermEnded = errors.New("the leader's term has ended")

// delay blocks until the next heartbeat to the node is due or acknowledged. A heartbeat whose term has ended meanwhile
// must not be sent, because it would keep the other voters from electing a leader.
func (t *CoalescingTransport) delay(id raft.ServerID, term uint64) (acked bool, err error) {
	due, pending := t.addPending(id, term)

	timer := time.NewTimer(due)
	defer timer.Stop()

	select {
	case <-timer.C:
	case <-pending.acked:
	case <-t.shutdown:
		return false, ErrTermEnded
	}

	if isLeader := t.isLeader.Load(); isLeader != nil && !(*isLeader)(term) {
		return false, ErrTermEnded
	}

	return t.removePending(id, pending), nil
}

// addPending registers a delayed heartbeat to the node, and returns the time until it is due.
func (t *CoalescingTransport) addPending(id raft.ServerID, term uint64) (due time.Duration, pending *pendingHeartbeat) {
	t.mu.Lock()
	defer t.mu.Unlock()

	pending = &pendingHeartbeat{term, make(chan struct{})}
	t.pending[id] = pending

	return t.interval - time.Since(t.last[id]), pending
}

// removePending unregisters a delayed heartbeat, and reports whether it was already acknowledged.
func (t *CoalescingTransport) removePending(id raft.ServerID, pending *pendingHeartbeat) (acked bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	select {
	case <-pending.acked:
		return true
	default:
	}

	delete(t.pending, id)
	t.last[id] = time.Now()

	return false
}

// AckHeartbeat records that the node follows this leader in the term. It completes a delayed heartbeat of that term.
func (t *CoalescingTransport) AckHeartbeat(id raft.ServerID, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if pending := t.pending[id]; pending != nil && pending.term == term {
		delete(t.pending, id)
		t.last[id] = time.Now()

		close(pending.acked)
	}
}

// resetDelay makes the next heartbeat to the node due immediately.
func (t *CoalescingTransport) resetDelay(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.last, id)
}

// SetHeartbeatHandler implements raft.Transport.
func (t *CoalescingTransport) SetHeartbeatHandler(handler func(raft.RPC)) {
	t.handlerMu.Lock()
	t.handler = handler
	t.handlerMu.Unlock()

	t.NetworkTransport.SetHeartbeatHandler(handler)
}

// deliver passes a heartbeat, derived from the answer to a renewal, to this node's Raft.
func (t *CoalescingTransport) deliver(heartbeat *raft.AppendEntriesRequest) {
	t.handlerMu.Lock()
	defer t.handlerMu.Unlock()

	if t.handler != nil {
		t.handler(raft.RPC{Command: heartbeat, RespChan: make(chan raft.RPCResponse, 1)})
	}
}

// stopDelivery makes all later calls of deliver do nothing.
func (t *CoalescingTransport) stopDelivery() {
	t.handlerMu.Lock()
	defer t.handlerMu.Unlock()

	t.handler = nil
}
