package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
)

// ReplicasDiffer is the result of RestartBlocker after a verify mismatch. Unlike the others, waiting does not resolve it.
const ReplicasDiffer = "the online verify found a mismatch, and it is unknown which replica is correct"

// NodeProblem returns why a node is not a healthy member of the cluster, or "" if it is. A node is healthy if there is a
// quorum and an active master, the node is reachable, all its services run, its replica has every acknowledged write, and
// its chunkserver is connected. Problems of other nodes do not count. A trial boot must meet these conditions.
func NodeProblem(status *antlerv1.ClusterStatus, name string) string {
	node := findNode(status.GetNodes(), name)

	switch {
	case !status.GetAuthority().GetQuorum():
		return "there is no quorum"
	case status.GetServing().GetNode() == "":
		return "there is no active master"
	case node == nil:
		return name + " is not in the cluster"
	}

	if problem := checkMember(node); problem != "" {
		return problem
	}

	if down := node.GetServicesDown(); len(down) > 0 {
		return fmt.Sprintf("services are not running on %s: %s", name, strings.Join(down, ", "))
	}

	// The status has only the number of connected chunkservers, not their names.
	return cmp.Or(checkReplica(node), checkChunkservers(status, healthyChunkserverNodes(status)))
}

// RestartBlocker returns why the cluster cannot tolerate a restart of the node, or "" if it can. The node must be healthy,
// or its trial boot could not succeed. So must all other nodes, because a quorum and an up-to-date replica must remain.
func RestartBlocker(status *antlerv1.ClusterStatus, name string) string {
	if problem := NodeProblem(status, name); problem != "" {
		return problem
	}

	for _, node := range status.GetNodes() {
		if problem := cmp.Or(checkMember(node), checkReplica(node), checkVerified(node, name), checkStays(node, name)); problem != "" {
			return problem
		}
	}

	return cmp.Or(checkChunkservers(status, status.GetSpace().GetChunkserversExpected()), etcdBlocker(status, name))
}

// checkMember requires that the node is reachable and has no error. A node with an error may be unable to vote. A
// joining node cannot vote until all others that join have rebooted with their new role, and the quorum does not need it.
func checkMember(node *antlerv1.NodeStatus) string {
	switch {
	case !node.GetAlive():
		return node.GetName() + " is unreachable"
	case node.GetJoining():
		return ""
	case node.GetError() != "":
		return node.GetName() + ": " + node.GetError()
	case node.GetNotVoting() != "":
		return node.GetName() + " does not vote: " + node.GetNotVoting()
	default:
		return ""
	}
}

// checkStays requires that a node other than the restarting one is not shutting down. Such a node is still reachable,
// and two nodes must not restart together.
func checkStays(node *antlerv1.NodeStatus, restarting string) string {
	if node.GetLeaving() && node.GetName() != restarting {
		return node.GetName() + " is shutting down or restarting"
	}

	return ""
}

// checkReplica requires that the node's replica, if it has one, has every acknowledged write and accepts I/O.
func checkReplica(node *antlerv1.NodeStatus) string {
	switch replica := node.GetReplica(); {
	case replica == nil:
		return ""
	case !replica.GetUpToDate():
		return fmt.Sprintf("the replica on %s lacks acknowledged writes", node.GetName())
	case replica.GetDisk() != resources.DiskUpToDate:
		return fmt.Sprintf("the replica on %s has disk state %q", node.GetName(), replica.GetDisk())
	case replica.GetSuspended() != "":
		return fmt.Sprintf("the replica on %s has suspended I/O", node.GetName())
	default:
		return ""
	}
}

// checkVerified requires an online verify, because a disk may have lost writes that it acknowledged. If the active node
// restarts, the standby would serve from such a disk. After a mismatch, any restart would decide which replica wins.
func checkVerified(node *antlerv1.NodeStatus, restarting string) string {
	switch verify := resources.VerifyState(node.GetReplica().GetComparison()); {
	case verify == resources.VerifyMismatch:
		return ReplicasDiffer
	case verify == resources.VerifyPending && node.GetName() == restarting:
		return "it is the active node, and the online verify has not completed since the replicas connected"
	default:
		return ""
	}
}

func checkChunkservers(status *antlerv1.ClusterStatus, expected uint32) string {
	connected := status.GetSpace().GetChunkservers()
	if connected >= expected {
		return ""
	}

	return fmt.Sprintf("%d of %d chunkservers are connected", connected, expected)
}

// healthyChunkserverNodes counts the reachable chunkserver nodes on which all services run.
func healthyChunkserverNodes(status *antlerv1.ClusterStatus) uint32 {
	count := uint32(0)

	for _, node := range status.GetNodes() {
		if node.GetAlive() && len(node.GetServicesDown()) == 0 && slices.Contains(node.GetRoles(), string(config.RoleChunkserver)) {
			count++
		}
	}

	return count
}
