package health

import (
	"cmp"
	"fmt"
	"slices"

	"antler/api/constants"
	"antler/api/reasons"
	"antler/api/resources"
)

// replicaProblem adds the most severe problem of a reachable node's replica.
func (v View) replicaProblem(list *problemList, node string) {
	replica := v.Reports[node].Report.Replica
	peer := resources.OtherThan(node, v.Authority.Replicas)

	switch {
	case v.inSplitBrain(node) && v.inSplitBrain(peer) && v.reportsSplitBrain(peer, node):
	case replica.Error != "":
		list.addError(reasons.ReplicaFailed, node, fmt.Sprintf("replica on %s: %s", node, replica.Error), "")
	case replica.Phase == string(resources.ReplicaPhaseMissing):
		list.addError(reasons.ReplicaMissing, node, fmt.Sprintf("the disk of the replica on %s is missing", node), "connect the disk")
	case replica.Suspended != "":
		advice := fmt.Sprintf("see `antlerctl get replica -n %s`", node)
		if resources.WaitsForFencing(replica.Suspended) {
			advice = "I/O resumes automatically when the node has fenced its peer through the Raft leader"
		}

		list.addError(reasons.ReplicaFrozen, node, fmt.Sprintf("I/O is suspended on the replica on %s (%s)", node, replica.Suspended), advice)
	case !v.Authority.Formatted:
	case replica.Phase == string(resources.ReplicaPhaseUp) && replica.SyncPercent < 100 && replica.Disk != resources.DiskUpToDate:
		list.addWarning(reasons.ReplicaSyncing, node, fmt.Sprintf("replica on %s is resyncing (%.0f %%)", node, replica.SyncPercent),
			"wait: until it completes, only one replica has all writes")
	case replica.Disk == "Inconsistent" && replica.Connection == resources.ConnectionConnected && slices.Contains(v.Authority.UpToDate, node):
		// A replica that follows the Raft log is never recorded as outdated, and has no percentage.
		list.addWarning(reasons.ReplicaSyncing, node, fmt.Sprintf("replica on %s is catching up (metadata version %d)", node, replica.MetaVersion),
			"wait: it receives the missing changes from the Raft leader")
	case v.inSplitBrain(peer):
		// The split brain is why this replica is outdated, and it prevents an automatic resync.
	case !slices.Contains(v.Authority.UpToDate, node):
		list.addWarning(reasons.ReplicaOutdated, node,
			fmt.Sprintf("replica on %s lacks acknowledged writes (disk %s, connection %s)", node, cmp.Or(replica.Disk, "none"), cmp.Or(replica.Connection, "none")),
			v.outdatedAdvice(replica, peer))
	}
}

// inSplitBrain reports whether the node is reachable and its replica fails because of a split brain.
func (v View) inSplitBrain(node string) bool {
	report := v.Reports[node]

	return report.Alive && report.Report.Replica.SplitBrain && report.Report.Replica.Error != ""
}

// reportsSplitBrain reports whether a split brain that both nodes have detected is reported for node rather than for its
// peer. It is reported once, for the standby. If the errors differ, one replica has a further problem, so both are kept.
func (v View) reportsSplitBrain(node, peer string) bool {
	if v.Reports[node].Report.Replica.Error != v.Reports[peer].Report.Replica.Error {
		return false
	}

	holder := v.Authority.Holder

	return peer == holder || node != holder && node < peer
}

func (v View) outdatedAdvice(replica resources.ReplicaReport, peer string) string {
	switch {
	case peer != "" && v.Authority.HaveQuorum && !v.Reports[peer].Alive:
		return fmt.Sprintf("it resyncs automatically when %s is back", peer)
	case replica.Connection == resources.ConnectionConnected:
		return "wait: it is connected to its peer and catches up automatically"
	default:
		// Each replica move advances the port.
		port := constants.ReplicationPort + v.Authority.Moves%constants.ReplicationPortCount

		return fmt.Sprintf("it resyncs automatically when it can reach its peer on TCP port %d", port)
	}
}
