package operations

import (
	"cmp"
	"context"
	"fmt"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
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

	self := r.options.Config.Node.Name

	return refuseFor(cmp.Or(health.RestartBlocker(status, self), r.chunkBlockers(ctx, status)(self)), prefix+"this node cannot restart now: ")
}

// CheckStop returns an error if the cluster cannot spare this node. The node itself need not be healthy.
func (r *Runner) CheckStop(ctx context.Context) error {
	status, err := r.options.Cluster.Status(ctx)
	if err != nil {
		return apierror.Wrap(err, "get status")
	}

	self := r.options.Config.Node.Name

	if cause := health.Indispensable(status, self); cause != "" {
		return apierror.Precondition(reasons.NodeNeeded, cause, "use --force to accept that clients wait until it is back")
	}

	return refuseFor(cmp.Or(health.StopBlocker(status, self), r.chunkBlockers(ctx, status)(self)), "the cluster cannot spare this node now: ")
}

// CheckClusterShutdown returns an error if the cluster is not ready to shut down, or pods on this node use volumes.
func (r *Runner) CheckClusterShutdown(ctx context.Context) error {
	view, err := r.view(ctx, "check whether the cluster can shut down")
	if err != nil {
		return err
	}

	if len(view.Pods) > 0 {
		return apierror.Precondition(reasons.NodeNeeded, fmt.Sprintf("volumes are mounted by %d of the pods on %s", len(view.Pods), view.Self),
			"stop the pods first (`kubectl drain`), or use --force: they then lose what they have not flushed")
	}

	return refuseFor(health.ClusterShutdownBlocker(view.Status()), "the cluster is not ready to shut down: ")
}

// refuseFor returns the API error for a blocker, or nil if that is "".
func refuseFor(blocker, prefix string) error {
	switch blocker {
	case "":
		return nil
	case health.ReplicasDiffer:
		return apierror.Precondition(reasons.ReplicasDiffer, prefix+blocker, "see docs/runbooks/verify-mismatch.md")
	default:
		return apierror.Precondition(reasons.NotHealthy, prefix+blocker, "wait or fix the problem, then retry; see `antlerctl status`")
	}
}

// StopEffects describes what stopping this node interrupts even if the cluster can spare it.
func (r *Runner) StopEffects(ctx context.Context) ([]string, error) {
	view, err := r.view(ctx, "check what this node runs")
	if err != nil {
		return nil, err
	}

	var effects []string

	if view.IsActive(view.Self) {
		effects = append(effects, "it is the active node: clients pause until a master is active again")
	}

	if r.options.Config.Self().Has(config.RoleChunkserver) {
		effects = append(effects, "if a volume keeps only one copy, its data on this node is unavailable until the node is back")
	}

	if len(view.Pods) > 0 {
		effects = append(effects, fmt.Sprintf("its pods stop without being drained, including %d with volumes", len(view.Pods)))
	}

	return effects, nil
}

// ListNodes returns all nodes, with the cause for which CheckStop would refuse each.
func (r *Runner) ListNodes(ctx context.Context) (*antlerv1.ListNodesResponse, error) {
	status, err := r.options.Cluster.Status(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "get status")
	}

	out, chunkBlocker := &antlerv1.ListNodesResponse{}, r.chunkBlockers(ctx, status)

	for _, node := range status.GetNodes() {
		name, blocker := node.GetName(), "it is unreachable"
		if node.GetAlive() {
			blocker = cmp.Or(health.Indispensable(status, name), health.StopBlocker(status, name), chunkBlocker(name))
		}

		out.Nodes = append(out.Nodes, &antlerv1.ListedNode{Status: node, CanStop: blocker == "", Blocker: blocker, Missing: health.NodeProblem(status, name)})
	}

	return out, nil
}
