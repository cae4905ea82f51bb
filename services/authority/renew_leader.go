package authority

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/authority/lease"
	"antler/services/timing"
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

	renewed, ttl := l.renew(a.config, from, request, report)

	l.raftNode.Transport.AckHeartbeat(raft.ServerID(from), request.GetTerm())

	answer := l.view(a.config)
	answer.Leader, answer.Renewed, answer.LeaseTtl = a.config.Self, renewed, ttl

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

// renew stores the node's report, and extends its lease if it holds the epoch according to the state. ttl is the length
// of the lease, or nil if the node's own table applies. The caller must have confirmed the leadership with a quorum
// since the renewal was sent.
func (l *leadership) renew(c Config, node string, request *antlerv1.RenewRequest, report resources.Report) (renewed bool, ttl *durationpb.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := l.now()
	state, _ := l.raftNode.FSM.Read()
	times := l.timing.WithProfile(state.Profile)

	l.recordLocked(times, now, node, lease.Heard{
		Report: report, Clock: wallFromWire(request.GetTime()), Follows: request.GetTerm() == l.term, AfterOutage: request.GetAfterOutage(),
	})

	if epoch := request.GetEpoch(); epoch == 0 || state.Epoch != epoch || state.Holder != node {
		return false, nil
	}

	s := l.inputLocked(c, now, state)
	if s.Evicts() || !l.lease.Renew(now, state.Epoch, request.GetRun()) {
		return false, nil
	}

	if !s.Renewed {
		l.wake() // the leadership may follow the holder
	}

	if state.Profile == "" {
		return true, nil
	}

	return true, durationpb.New(times.LeaseTTL)
}

// recordLocked stores what a node has reported, and requests a new decision if that can affect it. The caller holds
// l.mu.
func (l *leadership) recordLocked(times timing.Timing, now time.Time, node string, heard lease.Heard) {
	before, r := l.nodes[node], heard.Report
	l.nodes[node] = before.Updated(times, now, heard)

	if !before.Alive(now, times) || before.Report.Replica != r.Replica || before.Report.Leaving != r.Leaving || before.Report.Guard != r.Guard {
		l.wake()
	}
}

// view returns the leader's view of the cluster, which is sent in the answer to every renewal.
func (l *leadership) view(c Config) *antlerv1.RenewResponse {
	l.mu.Lock()
	defer l.mu.Unlock()

	state, index := l.raftNode.FSM.Read()
	answer := &antlerv1.RenewResponse{Index: index, Record: recordToWire(state), Reason: l.reason}
	now, times := l.now(), l.timing.WithProfile(state.Profile)

	if holder := l.nodes[state.Holder]; holder.Alive(now, times) && !holder.Clock.IsZero() {
		answer.Time = timestamppb.New(holder.Clock.Add(now.Sub(holder.LastSeen)))
	}

	for _, m := range c.Members {
		n := l.nodes[m.Name]
		answer.Members = append(answer.Members, viewToWire(m.Name, n, now, n.Alive(now, times)))
	}

	return answer
}
