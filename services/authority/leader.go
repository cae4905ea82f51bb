package authority

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
	"antler/services/authority/lease"
	"antler/services/timing"
)

// leadership is one term of this node as the Raft leader. It starts once all earlier entries are applied.
type leadership struct {
	raftNode *consensus.Node
	term     uint64
	since    time.Time
	// timing is the node's own table, without a profile.
	timing timing.Timing
	now    func() time.Time
	// event requests a new decision.
	event chan struct{}

	mu    sync.Mutex
	lease *lease.LeaderLease
	nodes map[string]lease.NodeView
	seen  firstSeen
	// reason is the wait reason of the last decision.
	reason string
	// decidedAt is the time of the last decision. graceUntil delays the next grant after a stall of this node.
	decidedAt, graceUntil time.Time
	// transfers counts the attempts to transfer the leadership in this epoch, the last of which was at lastTransfer.
	transfers    int
	lastTransfer time.Time
}

// watchLeadership follows leadership changes until ctx is done, and runs each term that this node wins.
func (a *Authority) watchLeadership(ctx context.Context, raftNode *consensus.Node) {
	endTerm := func() {}
	defer func() { endTerm() }()

	leaders := make(chan raft.Observation, 16)
	observer := raft.NewObserver(leaders, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)

		return ok
	})

	raftNode.Raft.RegisterObserver(observer)
	defer raftNode.Raft.DeregisterObserver(observer)

	a.requestRenewal()

	for {
		select {
		case <-ctx.Done():
			return
		case <-leaders:
			// The leader has changed. Send the next renewal to the new one immediately.
			a.peers.leaderChanged(raftNode.Leader())
			a.requestRenewal()
		case leads := <-raftNode.Raft.LeaderCh():
			// Each true is a new term, even without a false in between.
			endTerm()

			endTerm = func() {}
			if leads {
				endTerm = a.beginTerm(ctx, raftNode)
			}
		}
	}
}

// beginTerm runs a term as the leader in the background. The returned function stops it and waits for it.
func (a *Authority) beginTerm(ctx context.Context, raftNode *consensus.Node) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})

	go func() {
		defer close(done)
		a.runTerm(ctx, raftNode)
	}()

	return func() {
		cancel()
		<-done
	}
}

// runTerm acts as the leader until ctx is done.
func (a *Authority) runTerm(ctx context.Context, raftNode *consensus.Node) {
	l, err := a.establishLeadership(ctx, raftNode)

	for err != nil {
		a.config.Logger.Info("elected Raft leader, but not ready yet", zap.Error(err))

		select {
		case <-ctx.Done():
			return // the leadership was lost before it became ready
		case <-time.After(barrierRetryInterval):
			l, err = a.establishLeadership(ctx, raftNode)
		}
	}

	a.config.Logger.Info("became Raft leader", zap.Uint64("term", l.term))
	a.update(func() { a.leading = l })
	defer a.update(func() { a.leading = nil })

	a.requestRenewal()
	l.run(ctx, a)
}

// barrierRetryInterval is the delay before a new leader retries applying the entries of earlier terms.
const barrierRetryInterval = 100 * time.Millisecond

// establishLeadership applies all entries from before this term. It then reads the time from which the grant wait
// counts, so that time is later than the election.
func (a *Authority) establishLeadership(ctx context.Context, raftNode *consensus.Node) (*leadership, error) {
	term := raftNode.Raft.CurrentTerm()

	if err := consensus.Await(ctx, raftNode.Raft.Barrier(a.config.Timing.ApplyTimeout)); err != nil {
		return nil, fmt.Errorf("apply the entries of earlier terms: %w", err)
	}

	if now := raftNode.Raft.CurrentTerm(); now != term {
		return nil, fmt.Errorf("term %d has ended; the current term is %d", term, now)
	}

	since := a.config.Now()
	state, _ := raftNode.FSM.Read()

	return &leadership{
		raftNode: raftNode, term: term, since: since, timing: a.config.Timing, now: a.config.Now,
		event: make(chan struct{}, 1),
		lease: lease.NewLeaderLease(a.config.Timing, since, state.Epoch),
		nodes: map[string]lease.NodeView{},
		seen:  firstSeen{epoch: since, released: since, target: since, state: state, failed: a.knownFailures(state)},
	}, nil
}

// run makes a decision after each event, and at least once per RenewInterval.
func (l *leadership) run(ctx context.Context, a *Authority) {
	timer := time.NewTimer(0)
	defer timer.Stop()

	for ctx.Err() == nil {
		changed := a.Changed()

		action, next := l.decide(a.config)
		if err := l.act(ctx, a, action); err != nil {
			a.config.Logger.Info("leader action failed", zap.String("decision", string(action.Kind)), zap.String("node", action.Node), zap.Error(err))
		}

		timer.Reset(next)

		select {
		case <-ctx.Done():
		case <-l.event:
		case <-changed:
		case <-timer.C:
		}
	}
}

// act carries out a decision.
func (l *leadership) act(ctx context.Context, a *Authority, action lease.Action) error {
	state, _ := l.raftNode.FSM.Read()

	switch action.Kind {
	case lease.ActConsent:
		a.config.Logger.Info("recording consent to form the cluster", zap.Strings("replicas", action.Replicas))

		return l.apply(ctx, fsm.Command{
			Kind: fsm.KindConsent, ConsentID: rand.Text(), ClusterID: a.config.ClusterID, Replicas: action.Replicas, Profile: l.timing.InitialProfile(),
		}).Err
	case lease.ActGrant:
		a.config.Logger.Info("granting epoch", zap.Uint64("epoch", state.Epoch+1), zap.String("node", action.Node), zap.String("last holder", state.LastHolder))

		return l.grant(ctx, fsm.Command{Kind: fsm.KindGrant, Epoch: state.Epoch + 1, Node: action.Node, Term: l.term})
	case lease.ActClearTarget:
		a.config.Logger.Info("canceling a switchover that timed out", zap.String("target", state.Target))

		return l.apply(ctx, fsm.Command{Kind: fsm.KindClearTarget, Epoch: state.Epoch}).Err
	case lease.ActGuard:
		a.config.Logger.Info("recording a node's self-fencing guard", zap.String("node", action.Node), zap.Duration("after", action.Guard.TTL()))

		return l.apply(ctx, fsm.Command{Kind: fsm.KindGuard, Node: action.Node, Boot: action.Guard.Boot, TTLMS: action.Guard.TTLMS}).Err
	case lease.ActDead:
		a.config.Logger.Info("recording that a node is dead", zap.String("node", action.Node))

		return l.apply(ctx, fsm.Command{Kind: fsm.KindDead, Node: action.Node, Boot: action.Guard.Boot, TTLMS: action.Guard.TTLMS}).Err
	case lease.ActSettleProfile:
		return l.apply(ctx, fsm.Command{Kind: fsm.KindSettleProfile, Change: action.Change}).Err
	case lease.ActClearProfile:
		a.config.Logger.Warn("removing the timing profile, because a voter does not support it", zap.String("node", action.Node), zap.String("profile", state.Profile))

		return l.apply(ctx, clearProfile(a.config.Self, action.Node, state.Profile, l.now())).Err
	case lease.ActTransfer:
		a.config.Logger.Info("transferring Raft leadership to the preferred node", zap.String("to", action.Node))

		address, err := a.raftConfig().ServerAddr(raft.ServerID(action.Node))
		if err != nil {
			return err
		}

		return consensus.Await(ctx, l.raftNode.Raft.LeadershipTransferToServer(raft.ServerID(action.Node), address))
	}

	return nil
}

// grant proposes a grant. The caller has closed the previous epoch, which is reopened only after a definite failure.
func (l *leadership) grant(ctx context.Context, c fsm.Command) error {
	out := l.apply(ctx, c)
	l.reopenIfNotApplied(c.Epoch-1, out.Err)

	return out.Err
}

func (l *leadership) reopenIfNotApplied(epoch uint64, err error) {
	rejection := (*fsm.Rejection)(nil)
	if !errors.As(err, &rejection) && !errors.Is(err, errNotLeader) {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	l.lease.Reopen(epoch)
}

// apply proposes a command and waits for the result. Any error other than a Rejection or errNotLeader means that the
// outcome is unknown.
func (l *leadership) apply(ctx context.Context, c fsm.Command) consensus.Result {
	raw, err := c.Encode()
	if err != nil {
		return consensus.Result{Err: err}
	}

	return l.applyRaw(ctx, raw)
}

// errNotLeader means that the command was not proposed, because this node is not the leader.
var errNotLeader = errors.New("this node is not the Raft leader")

func (l *leadership) applyRaw(ctx context.Context, raw []byte) consensus.Result {
	future := l.raftNode.Raft.Apply(raw, l.timing.ApplyTimeout)

	err := consensus.Await(ctx, future)
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		return consensus.Result{Err: errNotLeader}
	}

	if err != nil {
		return consensus.Result{Err: fmt.Errorf("commit to the quorum: %w", err)}
	}

	// Followers learn that an entry is committed from the next entry, and some are waiting for this one's effect. So
	// append one.
	l.raftNode.Raft.Barrier(l.timing.ApplyTimeout)

	out, ok := future.Response().(consensus.Result)
	if !ok {
		return consensus.Result{Err: fmt.Errorf("commit to the quorum: unexpected response type %T", future.Response())}
	}

	return out
}

// wake requests a new decision.
func (l *leadership) wake() {
	select {
	case l.event <- struct{}{}:
	default:
	}
}

// elected reports whether Raft considers this node the leader, which is true before the node is ready to act as one.
func (a *Authority) elected() bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.raftNode != nil && a.raftNode.Raft.State() == raft.Leader
}

// leadership returns this node's term as the leader, or nil, and the name of the known leader.
func (a *Authority) leadership() (*leadership, string) {
	known := a.knownLeader()

	a.mu.Lock()
	defer a.mu.Unlock()

	if a.leading == nil && known == a.config.Self {
		known = "" // elected, but not ready yet
	}

	return a.leading, known
}
