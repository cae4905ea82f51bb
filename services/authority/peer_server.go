package authority

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
)

// Caller returns the node name in the certificate of an RPC's caller. It returns a gRPC status error if the caller is
// not a node of this cluster.
type Caller func(ctx context.Context) (node string, err error)

// PeerServer implements the PeerService of this node.
type PeerServer struct {
	antlerv1.UnimplementedPeerServiceServer

	authority *Authority
	caller    Caller
}

// PeerServer returns the service for the other nodes. It authenticates every call with caller.
func (a *Authority) PeerServer(caller Caller) *PeerServer {
	return &PeerServer{authority: a, caller: caller}
}

// authenticate returns the caller's name, or an error if the caller is not a member.
func (p *PeerServer) authenticate(ctx context.Context) (string, error) {
	name, err := p.caller(ctx)
	if err != nil {
		return "", err
	}

	if _, ok := p.authority.peers.members[name]; !ok {
		return "", status.Errorf(codes.PermissionDenied, "node %q is not a member in the configuration of %s", name, p.authority.config.Self)
	}

	return name, nil
}

// Hello implements antlerv1.PeerServiceServer.
func (p *PeerServer) Hello(ctx context.Context, _ *antlerv1.HelloRequest) (*antlerv1.HelloResponse, error) {
	from, err := p.authenticate(ctx)
	if err != nil {
		return nil, err
	}

	a := p.authority

	a.mu.Lock()
	defer a.mu.Unlock()

	return &antlerv1.HelloResponse{
		ClusterId:   a.config.ClusterID,
		Incarnation: a.identity.Incarnation,
		TakenPart:   a.identity.Roster != nil,
		KnownAs:     a.identity.Roster[from],
		Voters:      namesOf(a.voters()),
		GivenUp:     errors.Is(a.voteError, errStoreRetired),
	}, nil
}

// Renew implements antlerv1.PeerServiceServer.
func (p *PeerServer) Renew(ctx context.Context, r *antlerv1.RenewRequest) (*antlerv1.RenewResponse, error) {
	from, err := p.authenticate(ctx)
	if err != nil {
		return nil, err
	}

	answer, err := p.authority.serveRenew(ctx, from, r)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	return answer, nil
}

// RenewStream implements antlerv1.PeerServiceServer. It returns when the Authority stops, because a graceful stop of
// the gRPC server would otherwise wait for it.
func (p *PeerServer) RenewStream(stream antlerv1.PeerService_RenewStreamServer) error {
	from, err := p.authenticate(stream.Context())
	if err != nil {
		return err
	}

	done := make(chan error, 1)

	go func() { done <- p.serveRenewals(from, stream) }()

	select {
	case err := <-done:
		return err
	case <-p.authority.stopping:
		return status.Error(codes.Unavailable, "antlerd is stopping")
	}
}

// serveRenewals answers renewals in order until the sender closes the stream.
func (p *PeerServer) serveRenewals(from string, stream antlerv1.PeerService_RenewStreamServer) error {
	for {
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}

		if err != nil {
			return err
		}

		answer, err := p.authority.serveRenew(stream.Context(), from, request.GetRenew())
		if err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}

		if err := stream.Send(&antlerv1.RenewStreamResponse{Renew: answer}); err != nil {
			return err
		}
	}
}

// Propose implements antlerv1.PeerServiceServer.
func (p *PeerServer) Propose(ctx context.Context, r *antlerv1.ProposeRequest) (*antlerv1.ProposeResponse, error) {
	from, err := p.authenticate(ctx)
	if err != nil {
		return nil, err
	}

	answer, err := p.authority.servePropose(ctx, from, r)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	return answer, nil
}

// ReplaceStore implements antlerv1.PeerServiceServer.
func (p *PeerServer) ReplaceStore(ctx context.Context, r *antlerv1.ReplaceStoreRequest) (*antlerv1.ReplaceStoreResponse, error) {
	if _, err := p.authenticate(ctx); err != nil {
		return nil, err
	}

	answer, err := p.authority.serveReplace(ctx, r)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	return answer, nil
}

// AlignVoters implements antlerv1.PeerServiceServer.
func (p *PeerServer) AlignVoters(ctx context.Context, r *antlerv1.AlignVotersRequest) (*antlerv1.AlignVotersResponse, error) {
	if _, err := p.authenticate(ctx); err != nil {
		return nil, err
	}

	answer, err := p.authority.serveAlignVoters(ctx, r)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	return answer, nil
}

// AcceptStore implements antlerv1.PeerServiceServer.
func (p *PeerServer) AcceptStore(ctx context.Context, r *antlerv1.AcceptStoreRequest) (*antlerv1.AcceptStoreResponse, error) {
	if _, err := p.authenticate(ctx); err != nil {
		return nil, err
	}

	if err := p.authority.acceptStore(r.GetNode(), r.GetIncarnation()); err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}

	return &antlerv1.AcceptStoreResponse{}, nil
}

// servePropose submits a command to the quorum, if this node is the leader and the caller may propose the command.
func (a *Authority) servePropose(ctx context.Context, from string, r *antlerv1.ProposeRequest) (*antlerv1.ProposeResponse, error) {
	l, leader := a.leadership()
	if l == nil {
		return &antlerv1.ProposeResponse{NotLeader: true, Leader: leader}, nil
	}

	out := l.submit(ctx, from, r.GetCommand())
	answer := &antlerv1.ProposeResponse{Index: out.Index, Record: recordToWire(out.State)}

	if rejection := (*fsm.Rejection)(nil); errors.As(out.Err, &rejection) {
		answer.RejectionCode, answer.RejectionDetail = string(rejection.Code), rejection.Detail

		return answer, nil
	}

	if errors.Is(out.Err, errNotLeader) {
		return &antlerv1.ProposeResponse{NotLeader: true}, nil
	}

	return answer, out.Err
}

// submit applies a command after the checks that only the leader can make: the proposer and the lease.
func (l *leadership) submit(ctx context.Context, from string, raw []byte) consensus.Result {
	c, err := fsm.DecodeCommand(raw)
	if err == nil {
		err = l.admit(from, c)
	}

	if err != nil {
		state, index := l.raftNode.FSM.Read()

		return consensus.Result{State: state, Index: index, Err: err}
	}

	if c.Kind == fsm.KindForceGrant || c.Kind == fsm.KindRestore {
		c.Term = l.term

		return l.forceGrant(ctx, c)
	}

	return l.applyRaw(ctx, raw)
}

// admit enforces three rules. A node proposes the holder's commands only for itself. Only the leader's own loop
// proposes a consent or a grant. No grant is forced while a lease may be valid.
func (l *leadership) admit(from string, c fsm.Command) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	state, _ := l.raftNode.FSM.Read()

	switch c.Kind {
	case fsm.KindConsent, fsm.KindGrant, fsm.KindClearTarget, fsm.KindReplaceStore:
		return fsm.Reject(fsm.ErrNotHolder, "%s is decided by the Raft leader and cannot be proposed by %s", c.Kind, from)
	case fsm.KindForceGrant, fsm.KindRestore:
		if !l.lease.MayGrant(l.now(), state) {
			return fsm.Reject(fsm.ErrLeaseRunning, "%s epoch %d on %s: %s may still be serving: stop it first, or retry in %s", c.Kind, c.Epoch, c.Node, state.Holder, l.timing.GrantWait)
		}

		// If the command names the wrong epoch, the state machine rejects it.
		l.lease.Close(c.Epoch - 1)

		return nil
	case fsm.KindSetTarget, fsm.KindAcceptVersion, fsm.KindDiscard, fsm.KindMoveReplica:
		return nil
	}

	if c.Node != from {
		return fsm.Reject(fsm.ErrNotHolder, "%s for %s cannot be proposed by %s", c.Kind, c.Node, from)
	}

	if c.Kind == fsm.KindRelease && !l.lease.Release(c.Epoch, c.Run) {
		return fsm.Reject(fsm.ErrStaleRun, "release epoch %d: antlerd on %s has restarted since it sent the release", c.Epoch, from)
	}

	return nil
}

// forceGrant applies a grant that the operator has forced. See grant.
func (l *leadership) forceGrant(ctx context.Context, c fsm.Command) consensus.Result {
	// Wait for the result even if the caller disconnects. While the outcome is unknown the epoch stays closed, and its
	// holder gets no renewal for the rest of the term. Only a stuck state machine exceeds this timeout.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), forceGrantTimeoutFactor*l.timing.ApplyTimeout)
	defer cancel()

	out := l.apply(ctx, c)
	l.reopenIfNotApplied(c.Epoch-1, out.Err)

	return out
}

// forceGrantTimeoutFactor times ApplyTimeout is the timeout of a forced grant. A command waits at most one
// ApplyTimeout to be enqueued, and a leader without a quorum steps down sooner than that.
const forceGrantTimeoutFactor = 3
