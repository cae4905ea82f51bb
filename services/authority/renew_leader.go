package authority

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/authority/lease"
)

// serveRenew answers a lease renewal if this node is the leader, and otherwise redirects to the leader.
func (a *Authority) serveRenew(ctx context.Context, from string, request *antlerv1.RenewRequest) (*antlerv1.RenewResponse, error) {
	l, leader := a.awaitLeadership(ctx)
	if l == nil {
		return &antlerv1.RenewResponse{Leader: leader}, nil
	}

	report := reportFromWire(request.GetReport())

	if request.GetEpoch() != 0 || report.Guard.TTLMS != 0 {
		if err := l.confirmLeadership(ctx, from, request.GetTerm()); err != nil {
			return nil, err
		}
	}

	renewed := false
	if request.GetEpoch() != 0 {
		renewed = l.renew(from, request.GetEpoch(), request.GetRun())
	}

	l.recordReport(from, report, wallFromWire(request.GetTime()))
	l.raftNode.Transport.AckHeartbeat(raft.ServerID(from), request.GetTerm())

	answer := l.view(a.config)
	answer.Leader, answer.Renewed = a.config.Self, renewed

	if l.raftNode.IsLeaderInTerm(l.term) {
		answer.Term = l.term
	}

	return answer, nil
}

// awaitLeadership is like leadership, but waits while this node is elected and not ready yet. The sender has just
// learned of the election, and would otherwise have to retry later.
func (a *Authority) awaitLeadership(ctx context.Context) (*leadership, string) {
	// If it takes much longer than expected, answer anyway, because the sender has a timeout too.
	ctx, cancel := context.WithTimeout(ctx, 2*a.config.Timing.RaftTakeover)
	defer cancel()

	for {
		changed := a.Changed()

		l, leader := a.leadership()
		if l != nil || !a.elected() {
			return l, leader
		}

		select {
		case <-ctx.Done():
			return nil, ""
		case <-changed:
		}
	}
}

// renew extends the lease if the node holds the epoch according to the state. The caller must have confirmed the
// leadership with a quorum since the renewal was sent.
func (l *leadership) renew(node string, epoch, run uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	state, _ := l.raftNode.FSM.Read()

	return state.Epoch == epoch && state.Holder == node && l.lease.Renew(l.now(), epoch, run)
}

// recordReport stores a node's report, and requests a new decision if the report can affect it.
func (l *leadership) recordReport(node string, r resources.Report, clock time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	before := l.nodes[node]
	now := l.now()
	l.nodes[node] = lease.NodeView{LastSeen: now, Report: r, Clock: clock}

	if !before.Alive(now, l.timing) || before.Report.Replica != r.Replica || before.Report.Leaving != r.Leaving || before.Report.Guard != r.Guard {
		l.wake()
	}
}

// view returns the leader's view of the cluster, which is sent in the answer to every renewal.
func (l *leadership) view(c Config) *antlerv1.RenewResponse {
	l.mu.Lock()
	defer l.mu.Unlock()

	state, index := l.raftNode.FSM.Read()
	answer := &antlerv1.RenewResponse{Index: index, Record: recordToWire(state), Reason: l.reason}
	now := l.now()

	if holder := l.nodes[state.Holder]; holder.Alive(now, l.timing) && !holder.Clock.IsZero() {
		answer.Time = timestamppb.New(holder.Clock.Add(now.Sub(holder.LastSeen)))
	}

	for _, m := range c.Members {
		n := l.nodes[m.Name]
		answer.Members = append(answer.Members, viewToWire(m.Name, n, now, n.Alive(now, l.timing)))
	}

	return answer
}
