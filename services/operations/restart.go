package operations

import (
	"context"

	"antler/api/reasons"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// CheckRestart returns an error while the cluster needs this node, or could not find it healthy after a reboot. The
// error's message starts with prefix, which may state what has been done so far.
func (r *Runner) CheckRestart(ctx context.Context, prefix string) error {
	status, err := r.options.Cluster.Status(ctx)
	if err != nil {
		return apierror.Wrap(err, "get status")
	}

	blocker := health.RestartBlocker(status, r.options.Config.Node.Name)
	if blocker == "" {
		view, err := r.view(ctx, "check whether this node can restart")
		if err != nil {
			return err
		}

		blocker = shutdownBlocker(view)
	}

	message := prefix + "this node cannot restart now: " + blocker

	switch blocker {
	case "":
		return nil
	case health.ReplicasDiffer:
		return apierror.Precondition(reasons.ReplicasDiffer, message, "see docs/runbooks/verify-mismatch.md")
	default:
		return apierror.Precondition(reasons.NotHealthy, message, "wait or fix the problem, then retry; see `antlerctl status`")
	}
}

// shutdownBlocker names another node that is shutting down, or returns "". Such a node is still reachable, and two nodes
// that are upgraded concurrently must not restart together.
func shutdownBlocker(view health.View) string {
	for _, member := range view.Cluster.Nodes {
		if member.Name != view.Self && view.Reports[member.Name].Report.Leaving {
			return member.Name + " is shutting down or restarting"
		}
	}

	return ""
}
