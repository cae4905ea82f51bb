package authority

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

// renewalStream sends this node's renewals to the leader, one at a time, on one gRPC stream. A unary call for each
// would be most of an idle node's load. It is not safe for concurrent use.
type renewalStream struct {
	authority *Authority
	// call has the stream's connection. It is nil while no stream is open.
	call   *call
	stream antlerv1.PeerService_RenewStreamClient
	cancel context.CancelFunc
}

// send sends a renewal to the node and returns the answer. The request may be delivered twice.
func (r *renewalStream) send(ctx context.Context, to string, request *antlerv1.RenewRequest) (*antlerv1.RenewResponse, error) {
	ctx, cancel := r.authority.peers.leaderContext(ctx, to, r.authority.times().RenewTimeout)
	defer cancel()

	if to == r.authority.config.Self {
		r.close()

		return r.authority.serveRenew(ctx, to, request)
	}

	if r.call != nil && r.call.name == to {
		answer, err := r.exchange(ctx, request)
		if err == nil || ctx.Err() != nil {
			return answer, err
		}
		// The stream was closed after the previous renewal. The node may still be up, so retry on a new stream.
	}

	if err := r.open(ctx, to); err != nil {
		return nil, err
	}

	client := r.call

	answer, err := r.exchange(ctx, request)
	if status.Code(err) == codes.Unimplemented {
		return client.Renew(ctx, request) // the node runs an older antlerd without RenewStream
	}

	return answer, err
}

// open opens a stream to the node.
func (r *renewalStream) open(ctx context.Context, to string) error {
	r.close()

	call, err := r.authority.peers.call(to)
	if err != nil {
		return err
	}

	streamCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()

	stream, err := call.RenewStream(streamCtx)
	if err != nil {
		cancel()

		return fmt.Errorf("send lease renewal to %s: %w", to, err)
	}

	r.call, r.stream, r.cancel = call, stream, cancel

	return nil
}

// exchange sends a renewal and waits for the answer. It closes the stream after an error.
func (r *renewalStream) exchange(ctx context.Context, request *antlerv1.RenewRequest) (*antlerv1.RenewResponse, error) {
	defer context.AfterFunc(ctx, r.cancel)()

	err := r.stream.Send(&antlerv1.RenewStreamRequest{Renew: request})

	var answer *antlerv1.RenewStreamResponse
	if err == nil || errors.Is(err, io.EOF) { // after io.EOF, Recv returns the cause
		answer, err = r.stream.Recv()
	}

	if err == nil {
		r.call.ready = true

		return answer.GetRenew(), nil
	}

	if ctx.Err() != nil {
		err = status.FromContextError(ctx.Err()).Err()
	}

	r.call.failed(err)
	err = fmt.Errorf("send lease renewal to %s: %w", r.call.name, err)
	r.close()

	return nil, err
}

// close closes the stream, if one is open.
func (r *renewalStream) close() {
	if r.call != nil {
		r.cancel()
	}

	r.call, r.stream, r.cancel = nil, nil, nil
}
