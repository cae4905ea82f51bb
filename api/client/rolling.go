package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

// Stage identifies what a rolling operation is doing on a node.
type Stage int

// The stages of a rolling operation. Each one names the fields of [Progress] that it sets in addition to Node.
const (
	// StageWaiting means that the cluster cannot tolerate a restart of the node yet. Detail is the cause.
	StageWaiting Stage = iota + 1
	// StageTransferring means that the node is writing or verifying the image. Detail is the step ("writing" or
	// "verifying"), and DoneBytes and TotalBytes measure it.
	StageTransferring
	// StageRebooting means that the node reboots. An upgrade sets Slot, and a plain reboot sets Detail to its effects.
	StageRebooting
	// StageTrial means that the node runs the new system from Slot, and has not committed it yet. Detail is the unmet
	// health condition. It is empty once the node is healthy and only has to remain so.
	StageTrial
	// StageRestartingDaemon means that the node has stored the configuration, and restarts antlerd only.
	StageRestartingDaemon
	// StageRejoining means that the node has rebooted. Detail is the unmet health condition.
	StageRejoining
	// StageShuttingDown means that the node has begun to power off.
	StageShuttingDown
)

// Progress is a progress report of a rolling operation.
type Progress struct {
	Stage                 Stage
	Node                  string
	Slot                  string
	Detail                string
	DoneBytes, TotalBytes int64
}

// Options configures a rolling operation whose result for one node is an R. The zero value is valid. The callbacks run
// on the caller's goroutine.
type Options[R any] struct {
	// Timeout limits the time for each node, and for the initial status request. If it is not positive, they get the
	// operation's default and CallTimeout.
	Timeout time.Duration
	// Status, if set, is the cluster status that determines the order of the nodes. Otherwise the operation requests it.
	Status *antlerv1.ClusterStatus
	// OnProgress, if set, receives progress reports.
	OnProgress func(Progress)
	// OnResult, if set, is called when a node has finished. If it returns an error, the operation stops.
	OnResult func(R) error
}

func (o Options[R]) progress(p Progress) {
	if o.OnProgress != nil {
		o.OnProgress(p)
	}
}

func (o Options[R]) result(r R) error {
	if o.OnResult == nil {
		return nil
	}

	return o.OnResult(r)
}

func (o Options[R]) withTimeout(ctx context.Context, fallback time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(max(o.Timeout, 0), fallback))
}

func (o Options[R]) clusterStatus(ctx context.Context, c *Client) (*antlerv1.ClusterStatus, error) {
	if o.Status != nil {
		return o.Status, nil
	}

	ctx, cancel := o.withTimeout(ctx, CallTimeout)
	defer cancel()

	return c.Status(ctx)
}

// retryWhileUnhealthy calls attempt until c's node no longer refuses it with ReasonNotHealthy. It reports each change
// in the cause of the refusal.
func (c *Client) retryWhileUnhealthy(ctx context.Context, report func(Progress), attempt func() error) error {
	reported := ""

	for {
		err := attempt()
		if status.Code(err) != codes.FailedPrecondition || !HasReason(err, ReasonNotHealthy) {
			return err
		}

		if cause := status.Convert(err).Message(); cause != reported {
			reported = cause
			report(Progress{Stage: StageWaiting, Node: c.node, Detail: cause})
		}

		err = sleep(ctx, c.restartPoll)
		if err != nil {
			return fmt.Errorf("%w while waiting: %s", err, reported)
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
