package command

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/api/client"
)

const (
	// failoverRetryWindow is how long a command waits for a new active node.
	failoverRetryWindow = time.Minute
	failoverRetryPause  = time.Second
)

// acrossFailover repeats an idempotent attempt while it fails with UNAVAILABLE. A cluster that is unreachable from the
// start is reported at once.
func (a *app) acrossFailover(ctx context.Context, attempt func(ctx context.Context, repeated bool) error) error {
	ctx, cancel := a.withTimeout(ctx, 0)
	defer cancel()

	err := attempt(ctx, false)
	if status.Code(err) != codes.Unavailable {
		return err
	}

	a.note("retrying for up to a minute after this error: %s", client.DecodeError(err).Message)

	for end := time.After(failoverRetryWindow); client.DecodeError(err).Code == codes.Unavailable; err = attempt(ctx, true) {
		select {
		case <-ctx.Done():
			return err
		case <-end:
			return err
		case <-time.After(failoverRetryPause):
		}
	}

	return err
}

// removeAcrossFailover is acrossFailover for a removal, which the interrupted attempt may have completed.
func (a *app) removeAcrossFailover(ctx context.Context, attempt func(context.Context) error) error {
	return a.acrossFailover(ctx, func(ctx context.Context, repeated bool) error {
		err := attempt(ctx)
		if repeated && status.Code(err) == codes.NotFound {
			return nil
		}

		return err
	})
}

// retryCall is call with acrossFailover.
func retryCall[C, Request, Reply any](ctx context.Context, a *app, newStub func(grpc.ClientConnInterface) C,
	method func(C, context.Context, Request, ...grpc.CallOption) (Reply, error), request Request,
) (reply Reply, err error) {
	err = a.acrossFailover(ctx, func(ctx context.Context, _ bool) (err error) {
		reply, err = call(ctx, a, newStub, method, request)

		return err
	})

	return reply, err
}
