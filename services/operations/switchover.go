package operations

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/authority/lease"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// Switchover moves the active master to the target without losing writes. It reports progress to send until the target
// is active.
func (r *Runner) Switchover(ctx context.Context, request *antlerv1.SwitchoverRequest, send func(*antlerv1.Progress) error) error {
	view, err := r.view(ctx, "switch over")
	if err != nil {
		return err
	}

	target, err := requestedTarget(view, request)
	if err == nil {
		target, err = switchoverTarget(view, target)
	}

	if err != nil {
		return err
	}

	t := r.newTransition("switch over to "+target, target, view, send)

	if !request.GetNow() {
		view, err = t.awaitVerified(ctx)
		if err != nil {
			return err
		}

		t.before, t.start = view.Authority, r.options.Now()
	}

	if view.IsActive(target) {
		return t.sendDone(view)
	}

	return t.run(ctx, func(ctx context.Context) error { return r.options.Authority.SetTarget(ctx, target) })
}

// Failover forces a failover to the target, which may lose acknowledged writes. It reports progress to send until the
// target is active.
func (r *Runner) Failover(ctx context.Context, operator string, request *antlerv1.FailoverRequest, send func(*antlerv1.Progress) error) error {
	view, err := r.view(ctx, "fail over")
	if err != nil {
		return err
	}

	err = checkFailover(view, request)
	if err != nil {
		return err
	}

	target := request.GetTarget()
	t := r.newTransition("fail over to "+target, target, view, send)
	t.forced = true

	return t.run(ctx, func(ctx context.Context) error {
		return r.options.Authority.ForceGrant(ctx, target, operator, request.GetReason())
	})
}

// requestedTarget returns the target that the request selects. That is the holder if there is nothing to move.
func requestedTarget(view health.View, request *antlerv1.SwitchoverRequest) (string, error) {
	if from := request.GetFrom(); from != "" && from != view.Authority.Holder {
		return view.Authority.Holder, checkReplicaNode(view, "from", from)
	}

	return request.GetTarget(), nil
}

// switchoverTarget validates and returns the requested target, which defaults to the best standby.
func switchoverTarget(view health.View, requested string) (string, error) {
	if view.Authority.Holder == "" {
		return "", apierror.Precondition(reasons.NobodyServes, "switch over: no active master",
			"wait for the failover; `antlerctl status` shows what blocks it")
	}

	target := cmp.Or(requested, bestStandby(view))
	if target == "" {
		return "", apierror.Precondition(reasons.NoTarget, "switch over: the cluster has only one metadata node",
			"`antlerctl status` shows how to get more")
	}

	err := checkReplicaNode(view, "target", target)
	if err != nil || view.Authority.Holder == target {
		return target, err
	}

	if !view.Reports[target].Alive {
		return "", apierror.Precondition(reasons.TargetDown, fmt.Sprintf("switch over to %s: the node is unreachable", target),
			"check its power, console and network")
	}

	if !slices.Contains(view.Authority.UpToDate, target) {
		return "", apierror.Precondition(reasons.TargetNotUpToDate,
			fmt.Sprintf("switch over to %s: its replica lacks acknowledged writes", target),
			"wait until `antlerctl status` shows it as UpToDate")
	}

	if replica := view.Reports[target].Report.Replica; replica.Phase != string(resources.ReplicaPhaseUp) && replica.Error != "" {
		return "", apierror.Precondition(reasons.TargetNotUpToDate, fmt.Sprintf("switch over to %s: its replica is %s: %s", target, replica.Phase, replica.Error),
			"repair it, or name another node")
	}

	return target, nil
}

func checkFailover(view health.View, request *antlerv1.FailoverRequest) error {
	err := checkSeparateReplicas(view, "fail over", "every majority has all acknowledged writes, so there is nothing to force",
		"to move the master, use `antlerctl switchover`; if there is none, see docs/runbooks/no-quorum.md")
	if err != nil {
		return err
	}

	target := request.GetTarget()
	if target == "" {
		return apierror.BadField("target", "is required: name the node to make active")
	}

	err = checkReplicaNode(view, "target", target)
	if err != nil {
		return err
	}

	if !request.GetForce() {
		return apierror.Precondition(reasons.ForceNeeded,
			fmt.Sprintf("fail over to %s: acknowledged writes that only the other replica has would be lost", target),
			fmt.Sprintf("if the other replica is permanently lost: antlerctl failover %s --force --reason \"WHY\"; otherwise start its node", target))
	}

	return requireReason(request.GetReason())
}

// bestStandby returns the replica, other than the holder's, that is best prepared to take over, or "".
func bestStandby(view health.View) string {
	standbys := slices.DeleteFunc(names(view.ReplicaNodes()), func(node string) bool { return node == view.Authority.Holder })
	if len(standbys) == 0 {
		return ""
	}

	report := func(node string) resources.Report { return view.Reports[node].Report }

	return lease.SortByPreference(standbys,
		func(node string) bool { return view.Reports[node].Alive && !report(node).Leaving },
		func(node string) bool { return report(node).Replica.Disk == resources.DiskUpToDate },
		// A replica without the role is about to be removed.
		func(node string) bool { return hasMetadataRole(view.Cluster, node) },
		func(node string) bool { return !report(node).Unstable },
		func(node string) bool { return report(node).Follower.Phase == resources.FollowerPhaseReady },
		func(node string) bool { return report(node).Follower.Lag == 0 },
	)[0]
}

// otherReplica returns the last node other than the given one that holds a replica, or "".
func otherReplica(view health.View, node string) string {
	for _, member := range slices.Backward(view.ReplicaNodes()) {
		if member.Name != node {
			return member.Name
		}
	}

	return ""
}

// checkReplicaNode checks that a field of a request names a node that holds a replica.
func checkReplicaNode(view health.View, field, node string) error {
	member, found := view.Cluster.Member(node)
	if found && view.HoldsReplica(member) {
		return nil
	}

	valid := slices.Sorted(slices.Values(names(view.ReplicaNodes())))

	return apierror.BadField(field, fmt.Sprintf("%q is not a metadata node: use one of %s", node, strings.Join(valid, ", ")))
}

func names(members []config.Member) []string {
	out := make([]string, 0, len(members))
	for _, member := range members {
		out = append(out, member.Name)
	}

	return out
}
