package authority

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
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

	unusable := ""
	if a.storeUnusable && a.voteError != nil {
		unusable = a.voteError.Error()
	}

	return &antlerv1.HelloResponse{
		Unusable:    unusable,
		ClusterId:   a.config.ClusterID,
		Incarnation: a.identity.Incarnation,
		TakenPart:   a.identity.Roster != nil,
		KnownAs:     a.identity.Roster[from],
		Voters:      namesOf(a.voters()),
		GivenUp:     errors.Is(a.voteError, errStoreRetired),
		Standby:     a.standbyLocked(),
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
