package operations

import (
	"context"
	"fmt"
	"slices"

	"antler/api/config"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// CheckConfigChange returns an error if applying next to this node would remove a replica, a vote or chunks that
// the cluster relies on. If the change needs a reboot and force is false, the cluster must also stay available
// during that reboot.
func (r *Runner) CheckConfigChange(ctx context.Context, next *config.Config, force bool) error {
	view, err := r.view(ctx, "configure "+next.Node.Name)
	if err != nil {
		return err
	}

	if err := checkKeepsReplicas(view, next); err != nil {
		return err
	}

	if err := r.checkKeepsVote(ctx, next); err != nil {
		return err
	}

	if err := r.checkKeepsChunks(ctx, next, force); err != nil {
		return err
	}

	// Even with force, the other nodes must be able to rebuild the replica. This node need not be healthy: the usual
	// reason for a new location is a failed disk.
	if err := checkKeepsReplicaLocation(r.options.Config, next); err != nil && (!force || !othersCanRebuild(view)) {
		return err
	}

	if force || !r.options.Config.NeedsReboot(next) {
		return nil
	}

	if err := checkKeepsFloatingAddress(r.options.Config.Cluster, next.Cluster); err != nil {
		return err
	}

	return r.CheckRestart(ctx, "")
}

// checkKeepsReplicas rejects a configuration that omits a node with a replica, or this node's own replica.
func checkKeepsReplicas(view health.View, next *config.Config) error {
	hint := "keep that node's entry until `antlerctl replication move` has moved its replica; nothing was changed"

	if view.Cluster.VotersAreReplicas() {
		hint = "keep that node's entry without the role metadata, configure the remaining metadata nodes, " +
			"and run `antlerctl voters --apply -n NODE` on one of them first; nothing was changed"

		if active := view.ActiveNode(); active != "" && !hasMetadataRole(next.Cluster, active) {
			return apierror.Precondition(reasons.IsHolder, active+" is the active node, but has no replica in this configuration", switchoverHint(next.Cluster))
		}
	}

	for _, node := range view.Authority.Replicas {
		member, found := next.Cluster.Member(node)
		if found && (node != view.Self || member.Has(config.RoleMetadata)) {
			continue
		}

		return apierror.Precondition(reasons.ReplicaThere, fmt.Sprintf("%s holds a replica, but has none in this configuration", node), hint)
	}

	return nil
}

func hasMetadataRole(cluster config.Cluster, node string) bool {
	member, _ := cluster.Member(node)

	return member.Has(config.RoleMetadata)
}

// switchoverHint is the next step if the active node is about to lose its replica.
func switchoverHint(next config.Cluster) string {
	return fmt.Sprintf("first run `antlerctl switchover NODE` with a node that keeps its replica (%s); nothing was changed",
		joinNames(names(next.WithRole(config.RoleMetadata))))
}

// othersCanRebuild reports whether there are other replicas, and all of them vote and are up to date.
func othersCanRebuild(view health.View) bool {
	others := slices.DeleteFunc(view.ReplicaNodes(), func(m config.Member) bool { return m.Name == view.Self })

	return view.Authority.HaveQuorum && len(others) > 0 && !slices.ContainsFunc(others, func(m config.Member) bool {
		report := view.Reports[m.Name].Report

		return !view.Votes(m) || report.Leaving || report.Replica.Disk != resources.DiskUpToDate
	})
}

// checkKeepsReplicaLocation rejects a configuration with which the node would look for its replica elsewhere. That is
// easy to miss, because the default location follows from the list of chunk stores.
func checkKeepsReplicaLocation(running, next *config.Config) error {
	from, to, none := running.ReplicaLocation(), next.ReplicaLocation(), config.ReplicaLocation{}
	if from == to || from == none || to == none {
		return nil
	}

	return apierror.Precondition(reasons.ReplicaThere,
		fmt.Sprintf("the replica of %s is on %s, but this configuration puts it on %s, and nothing copies it there", next.Node.Name, from, to),
		"keep the first chunk device and replica.path; or, only while all other metadata nodes are healthy, use --force and then rebuild the replica with "+
			"`antlerctl node replace "+next.Node.Name+"`; nothing was changed")
}

// checkKeepsVote rejects a configuration that removes this node's vote while it is still a Raft voter.
func (r *Runner) checkKeepsVote(ctx context.Context, next *config.Config) error {
	if next.Self().Voter() || !r.options.Config.Self().Voter() || r.options.Voters == nil {
		return nil
	}

	// A rejection that comes with the list of voters is ignored. It is expected here: this node still has the old voters
	// in its configuration, and is only now getting the new ones.
	change, err := r.options.Voters.VoterChange(ctx)

	switch {
	case len(change.Voters) == 0:
		return apierror.Wrap(err, "list the voters")
	case !slices.Contains(change.Voters, next.Node.Name):
		return nil
	}

	return apierror.Precondition(reasons.Votes, next.Node.Name+" is a Raft voter, but has no vote in this configuration",
		"configure the remaining voters first, then remove this vote with `antlerctl voters`; nothing was changed")
}

// checkKeepsFloatingAddress rejects a change of the floating address, which cannot be rolled out node by node. A node
// looks for the master at one address only: the first node with the new address would lose the master, and the cluster
// could then spare none of the others.
func checkKeepsFloatingAddress(running, next config.Cluster) error {
	// Both configurations have been validated.
	from, _ := config.FloatingIPv4(running)
	to, _ := config.FloatingIPv4(next)

	if from == to {
		return nil
	}

	return apierror.Precondition(reasons.FloatingAddressChanges,
		fmt.Sprintf("the floating address would change from %s to %s, and the cluster is unavailable while nodes disagree on it", from, to),
		"stop the workloads that use volumes, then configure all nodes at once: `antlerctl node configure --force FILE...`; nothing was changed")
}
