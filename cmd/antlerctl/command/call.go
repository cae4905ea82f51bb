package command

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	antlerv1 "antler/api/antler/v1"
)

// waitNoticeInterval is how often a slow command reports that it is still waiting.
const waitNoticeInterval = 2 * time.Second

// call connects, makes one unary call and returns its response. It prints notices while the call is slow.
func call[C, Request, Reply any](ctx context.Context, a *app, newStub func(grpc.ClientConnInterface) C,
	method func(C, context.Context, Request, ...grpc.CallOption) (Reply, error), request Request,
) (Reply, error) {
	var zero Reply

	ctx, cancel := a.withTimeout(ctx, defaultTimeout)
	defer cancel()

	defer a.startWaitNotices("waiting for a response")()

	conn, err := a.connect(ctx)
	if err != nil {
		return zero, err
	}
	defer closeConn(conn)

	return method(newStub(conn), ctx, request)
}

func (a *app) clusterStatus(ctx context.Context) (*antlerv1.ClusterStatus, error) {
	reply, err := call(ctx, a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.GetStatus, &antlerv1.GetStatusRequest{})

	return reply.GetCluster(), err
}

// note prints a progress message to stderr. With JSON or YAML output it prints nothing, so stderr carries only errors.
func (a *app) note(format string, args ...any) {
	if a.output == formatTable {
		_, _ = fmt.Fprintf(a.Err, format+"\n", args...)
	}
}

// startWaitNotices prints message and the elapsed time every waitNoticeInterval, until stop is called.
func (a *app) startWaitNotices(message string) (stop func()) {
	start := a.Now()
	quit, done := make(chan struct{}), make(chan struct{})

	go func() {
		defer close(done)

		ticker := time.NewTicker(waitNoticeInterval)
		defer ticker.Stop()

		for {
			select {
			case <-quit:
				return
			case <-ticker.C:
				a.note("%s (%s)", message, a.Now().Sub(start).Round(time.Second))
			}
		}
	}()

	return func() {
		close(quit)
		<-done
	}
}
