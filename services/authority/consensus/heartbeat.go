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

	every time.Duration
	// SendHeartbeat sends a heartbeat over the network immediately.
	SendHeartbeat func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	// shutdown is closed when Raft is shutting down, and aborts the delayed heartbeats.
	ended <-chan struct{}
	// isLeader reports whether this node is still the leader of the term. It is set once Raft has started.
	leads atomic.Pointer[func(term uint64) bool]

	mu sync.Mutex
	// last is the time of the last heartbeat to each node, sent or coalesced.
	last map[raft.ServerID]time.Time
	held map[raft.ServerID]*heldBack

	// handlerMu is held while handler processes a heartbeat derived from the answer to a renewal.
	hearing sync.Mutex
	hear    func(raft.RPC)
}

// pendingHeartbeat is a delayed heartbeat. acked is closed when the node has confirmed by other means that it follows
// this leader in the heartbeat's term.
type heldBack struct {
	term     uint64
	answered chan struct{}
}

var (
	_ raft.Transport   = (*CoalescingTransport)(nil)
	_ raft.WithPreVote = (*CoalescingTransport)(nil)
	_ raft.WithClose   = (*CoalescingTransport)(nil)
)

// NewCoalescingTransport wraps t. It sends at most one heartbeat to each node per interval, unless the previous one
// failed. Closing shutdown aborts the delayed heartbeats.
func NewCoalescingTransport(t *raft.NetworkTransport, every time.Duration, ended <-chan struct{}) *CoalescingTransport {
	return &CoalescingTransport{
		NetworkTransport: t, every: every, SendHeartbeat: t.AppendEntries, ended: ended,
		last: map[raft.ServerID]time.Time{}, held: map[raft.ServerID]*heldBack{},
	}
}

// AppendEntries implements raft.Transport.
func (t *CoalescingTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	if !IsHeartbeat(request) {
		return t.NetworkTransport.AppendEntries(id, target, request, response)
	}

	answered, err := t.pause(id, request.Term)
	if err != nil {
		return err
	}

	if answered {
		*response = raft.AppendEntriesResponse{Term: request.Term, Success: true}

		return nil
	}

	err = t.SendHeartbeat(id, target, request, response)
	if err != nil {
		t.forget(id) // Raft's own backoff after a failure is enough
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
func (t *CoalescingTransport) pause(id raft.ServerID, term uint64) (answered bool, err error) {
	due, held := t.hold(id, term)

	timer := time.NewTimer(due)
	defer timer.Stop()

	select {
	case <-timer.C:
	case <-held.answered:
	case <-t.ended:
		return false, ErrTermEnded
	}

	if leads := t.leads.Load(); leads != nil && !(*leads)(term) {
		return false, ErrTermEnded
	}

	return t.letGo(id, held), nil
}

// addPending registers a delayed heartbeat to the node, and returns the time until it is due.
func (t *CoalescingTransport) hold(id raft.ServerID, term uint64) (due time.Duration, held *heldBack) {
	t.mu.Lock()
	defer t.mu.Unlock()

	held = &heldBack{term, make(chan struct{})}
	t.held[id] = held

	return t.every - time.Since(t.last[id]), held
}

// removePending unregisters a delayed heartbeat, and reports whether it was already acknowledged.
func (t *CoalescingTransport) letGo(id raft.ServerID, held *heldBack) (answered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	select {
	case <-held.answered:
		return true
	default:
	}

	delete(t.held, id)
	t.last[id] = time.Now()

	return false
}

// AckHeartbeat records that the node follows this leader in the term. It completes a delayed heartbeat of that term.
func (t *CoalescingTransport) AckHeartbeat(id raft.ServerID, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if held := t.held[id]; held != nil && held.term == term {
		delete(t.held, id)
		t.last[id] = time.Now()

		close(held.answered)
	}
}

// resetDelay makes the next heartbeat to the node due immediately.
func (t *CoalescingTransport) forget(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.last, id)
}

// SetHeartbeatHandler implements raft.Transport.
func (t *CoalescingTransport) SetHeartbeatHandler(handler func(raft.RPC)) {
	t.hearing.Lock()
	t.hear = handler
	t.hearing.Unlock()

	t.NetworkTransport.SetHeartbeatHandler(handler)
}

// deliver passes a heartbeat, derived from the answer to a renewal, to this node's Raft.
func (t *CoalescingTransport) heard(heartbeat *raft.AppendEntriesRequest) {
	t.hearing.Lock()
	defer t.hearing.Unlock()

	if t.hear != nil {
		t.hear(raft.RPC{Command: heartbeat, RespChan: make(chan raft.RPCResponse, 1)})
	}
}

// stopDelivery makes all later calls of deliver do nothing.
func (t *CoalescingTransport) deaf() {
	t.hearing.Lock()
	defer t.hearing.Unlock()

	t.hear = nil
}
