package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
)

// failoverTimeout and switchoverTimeout are the defaults of --timeout. A switchover may first have to wait for an
// online verify of the replicas.
const (
	failoverTimeout   = 2 * time.Minute
	switchoverTimeout = 20 * time.Minute
)

func (a *app) switchoverCommand() *cobra.Command {
	request := &antlerv1.SwitchoverRequest{}

	cmd := &cobra.Command{
		Use:   "switchover [NODE]",
		Short: "Move the master to NODE or to a standby node",
		Long: `Move the master to another metadata node. The master saves its metadata and stops first,
and clients pause briefly. The switchover is refused if the target lacks any acknowledged
write. Without --now it cannot lose data. Without NODE, the target is the standby that is best
prepared: up to date, stable, and with a follower that is ready.

With drbd replication, an online verify compares the replicas each time they connect: a
disk may lose writes in a power failure that it had reported as durable. A switchover waits
for the verify: 30 s plus the time to read a whole replica. --now does not wait. Writes that
the target's disk has lost may then be lost permanently, because the other replica resyncs
from the active one after they disconnect.

Once the target is active, the command waits until the chunkservers have reconnected and
"antlerctl status" shows no new problem, or reports the problems that remain. With -o json
the last line has the form {"whole": true, "remaining": [], "before": []}: whether there are
no problems, the new problems that remain, and the earlier problems that persist.

A switchover that has started continues after --timeout (default 20m) or Ctrl-C; follow it
with "antlerctl events -f". Until the first progress line other than "waiting", it may not
have started.`,
		Example: "  antlerctl switchover        # to a standby node\n  antlerctl switchover n1     # to n1; returns at once if n1 is already active\n  antlerctl switchover --now  # do not wait for the online verify",
		Args:    args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			if len(argv) > 0 {
				request.Target = argv[0]
			}

			return a.follow(cmd.Context(), "the switchover", switchoverTimeout, func(ctx context.Context, conn *client.Conn) (func() (*antlerv1.Progress, error), error) {
				stream, err := antlerv1.NewClusterServiceClient(conn).Switchover(ctx, request)

				return progressOf(stream), err
			})
		},
	}
	cmd.Flags().BoolVar(&request.Now, "now", false, "do not wait for the online verify of the replicas (may lose data)")

	return cmd
}

func (a *app) failoverCommand() *cobra.Command {
	request := &antlerv1.FailoverRequest{}

	cmd := &cobra.Command{
		Use:   "failover NODE --force --reason WHY",
		Short: "Force a failover to NODE (may lose acknowledged writes)",
		Long: `Force the quorum to grant the authority to NODE. Only for drbd replication: with raft, every
majority has all acknowledged writes.

The cluster fails over automatically whenever that loses no data. Use this command when it
cannot, because the only replica with the latest writes is permanently lost. Acknowledged
writes that exist only on that replica are discarded. The failover is refused while
another node may still be active.

A forced failover does not start metadata that is older than the version the cluster has
reached. If NODE has only such metadata, the command reports that and shows the next step.

The cluster records your name (from your certificate) and the reason. The default of
--timeout is 2m.`,
		Example: "  antlerctl failover n2 --force --reason \"n1 was destroyed\"",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Target = argv[0]

			return a.follow(cmd.Context(), "the failover", failoverTimeout, func(ctx context.Context, conn *client.Conn) (func() (*antlerv1.Progress, error), error) {
				stream, err := antlerv1.NewClusterServiceClient(conn).Failover(ctx, request)

				return progressOf(stream), err
			})
		},
	}
	cmd.Flags().BoolVar(&request.Force, "force", false, "confirm the loss of writes that exist only on the other replica")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	return cmd
}

// progressOf adapts a Switchover or Failover stream to a function that returns the next Progress.
func progressOf[T interface{ GetProgress() *antlerv1.Progress }, S interface{ Recv() (T, error) }](stream S) func() (*antlerv1.Progress, error) {
	return func() (*antlerv1.Progress, error) {
		reply, err := stream.Recv()
		if err != nil {
			return nil, err
		}

		return reply.GetProgress(), nil
	}
}

// follow starts a switchover or failover, prints its progress, and then waits for the cluster to settle.
func (a *app) follow(ctx context.Context, operation string, timeout time.Duration, begin func(context.Context, *client.Conn) (func() (*antlerv1.Progress, error), error)) error {
	ctx, cancel := a.withTimeout(ctx, timeout)
	defer cancel()

	conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(conn)

	s := &settleWaiter{app: a, api: antlerv1.NewClusterServiceClient(conn), start: a.Now()}
	s.recordBaseline(ctx)

	next, err := begin(ctx, conn)
	if err != nil {
		return err
	}

	stop := sync.OnceFunc(a.startWaitNotices("still in progress"))
	defer stop()

	started, err := a.followProgress(next)
	if err != nil {
		return explainTimeout(err, operation, started)
	}

	stop()

	return s.wait(ctx)
}

// followProgress prints the progress and reports whether the operation has started. Apart from "waiting" messages, a
// node sends progress only after the quorum has accepted the operation.
func (a *app) followProgress(next func() (*antlerv1.Progress, error)) (started bool, err error) {
	for {
		progress, err := next()
		if errors.Is(err, io.EOF) {
			return started, errors.New("the node closed the stream before the master had moved: check `antlerctl status`")
		}

		if err != nil {
			return started, err
		}

		started = started || progress.GetWaiting() == ""

		err = a.showItem(progress, func(w io.Writer) error { return showProgress(w, progress) })
		if err != nil || progress.GetDone() {
			return started, err
		}
	}
}

// explainTimeout replaces the error from an expired --timeout with one that states whether the operation continues. It
// returns any other error unchanged, including a timeout that the node has explained itself.
func explainTimeout(err error, operation string, started bool) error {
	if st := status.Convert(err); st.Code() != codes.DeadlineExceeded || len(st.Details()) > 0 {
		return err
	}

	text, reason := "timed out waiting for "+operation+", which continues in the background", "NOT_YET"
	if !started {
		text, reason = "timed out before "+operation+" reported progress: it may not have started", "NOT_BEGUN_YET"
	}

	response := status.New(codes.DeadlineExceeded, text)

	detailed, detailErr := response.WithDetails(
		&errdetails.ErrorInfo{Reason: reason, Domain: "antler"},
		&errdetails.Help{Links: []*errdetails.Help_Link{
			{Description: "follow it with `antlerctl events -f`; `antlerctl status` shows the active node"},
			{Description: "increase --timeout to wait longer"},
		}})
	if detailErr != nil {
		return err
	}

	return detailed.Err()
}

func showProgress(w io.Writer, progress *antlerv1.Progress) error {
	elapsed := progress.GetElapsed().AsDuration().Seconds()

	if progress.GetDone() {
		_, err := fmt.Fprintf(w, "%s is active in epoch %d (took %.1f s)\n", progress.GetNode(), progress.GetEpoch(), elapsed)

		return err
	}

	if waiting := progress.GetWaiting(); waiting != "" {
		_, err := fmt.Fprintf(w, "%6.2f s  waiting: %s\n", elapsed, waiting)

		return err
	}

	_, err := fmt.Fprintf(w, "%6.2f s  %s\n", elapsed, eventLine(progress.GetEvent()))

	return err
}
