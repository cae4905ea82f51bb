package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/operations/apierror"
)

const (
	// verifyTimeout limits the wait if the caller sets no deadline. An online verify should finish within ten minutes.
	verifyTimeout = 15 * time.Minute
	// replyMargin is the part of the caller's deadline that is reserved for returning a timeout error.
	replyMargin = time.Second
)

// awaitVerified waits until an online verify has found the replicas identical, or the target is active anyway. It
// returns the view at that moment.
//
// A disk that lost acknowledged writes in a power cut looks up to date to DRBD until the replicas are verified. The
// active node starts a verify some time after each connection. A switchover is not urgent, so it waits for the result.
func (t *transition) awaitVerified(ctx context.Context) (health.View, error) {
	ctx, cancel := verifyContext(ctx)
	defer cancel()

	changes, err := t.watchChanges(ctx)
	if err != nil {
		return health.View{}, err
	}

	reported := ""

	for {
		view, err := t.runner.view(ctx, t.operation)
		if err != nil {
			return view, err
		}

		blocker := switchoverBlocker(view, t.target)
		if view.IsActive(t.target) || blocker == "" {
			return view, t.checkAfterWait(view)
		}

		if blocker != reported {
			reported = blocker

			err = t.send(&antlerv1.Progress{Elapsed: t.elapsed(), Waiting: blocker})
			if err != nil {
				return view, err
			}
		}

		select {
		case <-changes:
		case <-ctx.Done():
			return view, t.waitTimeoutError(ctx, view, blocker)
		}
	}
}

// switchoverBlocker returns the condition that an accepted switchover must wait for, or "" if there is none. The state
// can regress during the wait: repairing a mismatch disconnects and reconnects the replicas, and the active node may
// fail during the verify.
func switchoverBlocker(view health.View, target string) string {
	holder := view.Authority.Holder
	replica := view.Reports[holder].Report.Replica

	switch {
	case !view.Authority.HaveQuorum:
		return "there is no quorum"
	case !view.Reports[target].Alive:
		// Do not wait: checkAfterWait rejects the switchover.
		return ""
	case holder == "":
		return "there is no active master"
	case holder == target:
		return target + " is taking over"
	case !slices.Contains(view.Authority.UpToDate, target):
		return fmt.Sprintf("the replica on %s lacks acknowledged writes", target)
	case replica.Role != string(resources.RolePrimary) || replica.Connection != resources.ConnectionConnected ||
		// A holder with several peers reports the disk of none.
		cmp.Or(replica.PeerDisk, view.Reports[target].Report.Replica.Disk) != resources.DiskUpToDate:
		return fmt.Sprintf("%s is not replicating to %s yet", holder, target)
	case verifyState(view) == resources.VerifyPending:
		return fmt.Sprintf("the online verify of the replicas on %s and %s has not completed since they connected", holder, target)
	default:
		return ""
	}
}

// verifyState returns the state of the online verify, as the holder reports it.
func verifyState(view health.View) resources.VerifyState {
	return resources.VerifyState(view.Reports[view.Authority.Holder].Report.Replica.Comparison)
}

// checkAfterWait rejects a switchover that the wait has shown to be impossible or unsafe.
func (t *transition) checkAfterWait(view health.View) error {
	_, err := switchoverTarget(view, t.target)
	if err != nil || view.IsActive(t.target) || verifyState(view) != resources.VerifyMismatch {
		return err
	}

	return apierror.Precondition(reasons.ReplicasDiffer, t.operation+": "+health.ReplicasDiffer,
		"see docs/runbooks/verify-mismatch.md; --now makes the target's replica active anyway")
}

// verifyContext returns a context that expires before the caller's.
func verifyContext(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithTimeout(ctx, verifyTimeout)
	}

	return context.WithDeadline(ctx, deadline.Add(-replyMargin))
}

func (t *transition) waitTimeoutError(ctx context.Context, view health.View, blocker string) error {
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return apierror.Wrap(ctx.Err(), t.operation)
	}

	message := t.operation + ": not started: " + blocker
	if verifyState(view) != resources.VerifyPending {
		return apierror.New(codes.DeadlineExceeded, reasons.NotBegun, message, "see `antlerctl status`, or retry with a longer --timeout")
	}

	return apierror.New(codes.DeadlineExceeded, reasons.NotCompared, message,
		"the verify starts some time after the replicas connect and reads both in full (see `antlerctl get replica`); "+
			"retry with a longer --timeout, or skip it with --now")
}
