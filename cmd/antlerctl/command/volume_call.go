package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"antler/api/client"
)

const (
	// volumeRetryWindow is how long a volume command waits for a new active node.
	volumeRetryWindow = time.Minute
	volumeRetryPause  = time.Second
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

	for end := time.After(volumeRetryWindow); client.DecodeError(err).Code == codes.Unavailable; err = attempt(ctx, true) {
		select {
		case <-ctx.Done():
			return err
		case <-end:
			return err
		case <-time.After(volumeRetryPause):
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

// volumeCall is call with acrossFailover.
func volumeCall[C, Request, Reply any](ctx context.Context, a *app, newStub func(grpc.ClientConnInterface) C,
	method func(C, context.Context, Request, ...grpc.CallOption) (Reply, error), request Request,
) (reply Reply, err error) {
	err = a.acrossFailover(ctx, func(ctx context.Context, _ bool) (err error) {
		reply, err = call(ctx, a, newStub, method, request)

		return err
	})

	return reply, err
}

// confirmVolumeLoss reports whether to carry out a plan. Without yes it asks on a terminal, and elsewhere prints the
// plan as the result of a dry run.
func (a *app) confirmVolumeLoss(ctx context.Context, plan proto.Message, loss string, yes bool) (bool, error) {
	if yes {
		a.note("%s", loss)

		return true, nil
	}

	if a.Terminal == nil || a.output != formatTable {
		return false, a.showSentence(plan, "%s\n\nNothing was changed. To proceed, repeat the command with --yes.", loss)
	}

	answer, err := a.ask(ctx, loss+"\n\nType \"yes\" to proceed: ")
	if err == nil && answer != "yes" {
		err = errors.New("not confirmed; nothing was changed")
	}

	return err == nil, err
}

// volumeLossHelp ends the help of the commands that use confirmVolumeLoss.
const volumeLossHelp = `

The command first shows what would be lost. On a terminal it then asks. Elsewhere, and with
-o json or yaml, it is a dry run unless you add --yes.`

// showSentence is show for a result whose table format is plain text.
func (a *app) showSentence(reply proto.Message, format string, values ...any) error {
	return a.show(reply, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, format+"\n", values...)

		return err
	})
}
