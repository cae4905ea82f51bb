package health

import (
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
)

// NodeProblem says what keeps a node from being healthy in the cluster's eyes; "" if
// nothing does: there is a quorum, a master serves, the node is heard of, all its
// services run, its replica holds every acknowledged write, and its chunkserver is
// connected. What is wrong with other nodes doesn't count.
func NodeProblem(status *antlerv1.ClusterStatus, name string) string {
	if !status.GetAuthority().GetQuorum() {
		return "there is no quorum"
	}

	if status.GetServing().GetNode() == "" {
		return "no master serves"
	}

	i := slices.IndexFunc(status.GetNodes(), func(n *antlerv1.NodeStatus) bool { return n.GetName() == name })
	if i < 0 {
		return name + " is not in the cluster"
	}

	node := status.GetNodes()[i]

	switch {
	case !node.GetAlive():
		return name + " is not heard of"
	case node.GetError() != "":
		return name + ": " + node.GetError()
	case len(node.GetServicesDown()) > 0:
		return "services of " + name + " are down: " + strings.Join(node.GetServicesDown(), ", ")
	}

	if missing := replicaMissing(node); missing != "" {
		return missing
	}

	// The master only says how many there are.
	return chunkserversMissing(status, expected(status))
}

// expected is how many chunkservers can be connected: those of the nodes on which all runs.
func expected(status *antlerv1.ClusterStatus) uint32 {
	count := uint32(0)

	for _, node := range status.GetNodes() {
		if node.GetAlive() && len(node.GetServicesDown()) == 0 && slices.Contains(node.GetRoles(), string(config.RoleChunkserver)) {
			count++
		}
	}

	return count
}

func chunkserversMissing(status *antlerv1.ClusterStatus, expected uint32) string {
	connected := status.GetSpace().GetChunkservers()
	if connected >= expected {
		return ""
	}

	return fmt.Sprintf("%d of %d chunkservers are connected", connected, expected)
}

// RestartBlocker says what keeps the cluster from going on while the node restarts, ""
// if nothing does: it has to be healthy, and so have all others. A trial could not
// end well otherwise, and of two replicas one has to stay.
func RestartBlocker(status *antlerv1.ClusterStatus, name string) string {
	if missing := NodeProblem(status, name); missing != "" {
		return missing
	}

	for _, node := range status.GetNodes() {
		switch {
		case !node.GetAlive():
			return node.GetName() + " is not heard of"
		case node.GetError() != "":
			// It may not vote, and then the quorum needs this one.
			return node.GetName() + ": " + node.GetError()
		}

		if missing := replicaMissing(node); missing != "" {
			return missing
		}

		if missing := comparisonMissing(node, name); missing != "" {
			return missing
		}
	}

	return chunkserversMissing(status, status.GetSpace().GetChunkserversExpected())
}

// ReplicasDiffer is what MayRestart says where waiting doesn't help.
const ReplicasDiffer = "the replicas are not the same, and nobody knows which is right"

// comparisonMissing: a disk may have forgotten what it said it had written. The other node
// would serve from it if this one restarts, and if they differ any restart decides for one.
func comparisonMissing(node *antlerv1.NodeStatus, restarting string) string {
	switch comparison := resources.VerifyState(node.GetReplica().GetComparison()); {
	case comparison == resources.VerifyMismatch:
		return ReplicasDiffer
	case comparison == resources.VerifyPending && node.GetName() == restarting:
		return "it serves, and the replicas have not been compared yet since they were connected"
	default:
		return ""
	}
}

func replicaMissing(node *antlerv1.NodeStatus) string {
	replica := node.GetReplica()
	if replica == nil || replica.GetUpToDate() && replica.GetDisk() == "UpToDate" && replica.GetSuspended() == "" {
		return ""
	}

	return fmt.Sprintf("the replica of %s is %q, and does not hold every acknowledged write yet", node.GetName(), replica.GetDisk())
}
