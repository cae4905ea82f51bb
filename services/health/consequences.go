package health

import (
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/api/resources"
)

// withoutConsequences removes each problem whose cause is another problem of the same node.
//
// It works on problems instead of a View because a cause may be known only to the node itself, while every node sees the
// consequence in that node's report. Merge therefore applies it again. No cause is itself a consequence of the problem
// that it explains, so a non-empty list stays non-empty.
func withoutConsequences(problems problemList, nodes []*antlerv1.NodeStatus) problemList {
	return slices.DeleteFunc(slices.Clone(problems), func(problem *antlerv1.Problem) bool {
		replica := findNode(nodes, problem.Node).GetReplica()

		return slices.ContainsFunc(problems, func(cause *antlerv1.Problem) bool {
			return cause.Node == problem.Node && explains(cause, problem, replica)
		})
	})
}

// explains reports whether cause explains problem. Both concern the node with the given replica, which may be nil.
func explains(cause, problem *antlerv1.Problem, replica *antlerv1.Replica) bool {
	lacksModule := func(name string) bool { return hasReason(cause, reasons.ModuleMissing) && cause.Subject == name }

	switch reasons.Reason(problem.Reason) {
	case reasons.ReplicaFailed:
		// A replica that holds the Raft store fails together with it.
		if hasReason(cause, reasons.AuthorityFailed) {
			return replica.GetError() != "" && strings.Contains(cause.Summary, replica.GetError())
		}

		// A module with wrong parameters is also reported as missing, but the replica is then up, and its error is its own.
		return lacksModule("drbd") && replica.GetPhase() != string(resources.ReplicaPhaseUp)
	case reasons.NotVoting:
		return hasReason(cause, reasons.AuthorityFailed, reasons.ReplicaFailed, reasons.ReplicaMissing, reasons.NoQuorum)
	case reasons.ReplicaFrozen:
		return hasReason(cause, reasons.NoQuorum) && resources.WaitsForFencing(replica.GetSuspended())
	case reasons.NodeUnguarded:
		return hasReason(cause, reasons.NoQuorum, reasons.WatchdogMissing)
	case reasons.MetaloggerBehind:
		return hasReason(cause, reasons.StateFailed)
	case reasons.ServiceDown:
		// An older antlerd reports each starting service as down.
		starting := hasReason(cause, reasons.ServicesStarting) && strings.HasSuffix(problem.Summary, resources.ContainerStarting)

		return starting || lacksModule("fuse") && isMount(problem.Subject)
	default:
		return false
	}
}

// isMount reports whether the service is an mfsmount process.
func isMount(service string) bool {
	return strings.HasPrefix(service, "mfsmount") || strings.HasPrefix(service, "mfsvolume-")
}
