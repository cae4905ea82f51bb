package health

import (
	"cmp"
	"fmt"
	"slices"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// Redundancy is what the master currently knows about the copies of chunks.
type Redundancy struct {
	// Connected lists the IP addresses of the connected chunkservers.
	Connected []string
	// Endangered is the number of chunks that have one copy and should have more. Missing chunks have none.
	Endangered, Missing uint64
	// Settled is false while chunkservers are reporting their chunks.
	Settled bool
	// Err is set if the master did not respond.
	Err error
}

// ChunkBlocker returns why chunks may become unavailable if the node stops, or "". The master does not report where
// the endangered chunks are, so any of them blocks every chunkserver. Chunks that should have only one copy, and those
// of a cluster with one chunkserver, block nothing: waiting would not help them.
func ChunkBlocker(status *antlerv1.ClusterStatus, name string, chunks Redundancy) string {
	own := findNode(status.GetNodes(), name)

	switch {
	case !hasRole(own, config.RoleChunkserver):
		return ""
	case chunks.Err != nil:
		return "the copies of the chunks cannot be counted: " + chunks.Err.Error()
	case len(chunks.Connected) < 2 && status.GetSpace().GetChunkserversExpected() < 2:
		return ""
	case !slices.Contains(chunks.Connected, own.GetAddress()) && chunks.Missing > 0:
		// After a failover it is about to connect.
		return "the chunkserver on " + name + " is not connected, and may have the only copy of a chunk"
	case !slices.Contains(chunks.Connected, own.GetAddress()):
		return ""
	case len(chunks.Connected) < 2:
		return "no other chunkserver is connected"
	case !chunks.Settled:
		return "chunkservers are still reporting their chunks"
	case chunks.Endangered > 0:
		return countChunks(chunks.Endangered) + " only one of several copies"
	}

	// The master counts the copies of a lost chunkserver until its connection times out.
	for _, node := range status.GetNodes() {
		if !node.GetAlive() && slices.Contains(chunks.Connected, node.GetAddress()) {
			return node.GetName() + " is unreachable, but its copies still count"
		}
	}

	return ""
}

// Indispensable returns why the cluster cannot serve without the node even if all others are healthy, or "".
func Indispensable(status *antlerv1.ClusterStatus, name string) string {
	own := findNode(status.GetNodes(), name)
	hasReplica := func(node *antlerv1.NodeStatus) bool { return node.GetReplica() != nil }

	switch {
	case hasReplica(own) && countNodes(status, hasReplica) == 1:
		return name + " has the only metadata replica"
	case hasRole(own, config.RoleChunkserver) && max(status.GetSpace().GetChunkserversExpected(), status.GetSpace().GetChunkservers()) == 1:
		return name + " has the only chunkserver"
	default:
		return ""
	}
}

// StopBlocker returns why the metadata or Kubernetes's etcd would become unavailable if the node stopped now, or "".
// Unlike RestartBlocker, it accepts an unhealthy node, which a reboot may repair, and faults of nodes that are not needed.
func StopBlocker(status *antlerv1.ClusterStatus, name string) string {
	own := findNode(status.GetNodes(), name)

	switch {
	case !isVoter(own) && !hasRole(own, config.RoleChunkserver):
		return etcdBlocker(status, name)
	case !status.GetAuthority().GetQuorum():
		return "there is no quorum"
	case status.GetServing().GetNode() == "":
		return "there is no active master"
	}

	for _, node := range status.GetNodes() {
		if problem := cmp.Or(checkVerified(node, name), checkStays(node, name)); problem != "" {
			return problem
		}
	}

	return cmp.Or(checkRemainingVoters(status, name), etcdBlocker(status, name))
}

// checkRemainingVoters requires a majority of healthy voters without the node, and an up-to-date replica among them.
func checkRemainingVoters(status *antlerv1.ClusterStatus, name string) string {
	if !isVoter(findNode(status.GetNodes(), name)) {
		return ""
	}

	voters, replicas, cause := 0, 0, "there are too few voters"

	for _, node := range status.GetNodes() {
		if node.GetName() == name || !isVoter(node) {
			continue
		}

		if problem := cmp.Or(checkMember(node), checkReplica(node)); problem != "" {
			cause = problem

			continue
		}

		voters++

		if node.GetReplica() != nil {
			replicas++
		}
	}

	if 2*voters <= countNodes(status, isVoter) || replicas == 0 {
		return fmt.Sprintf("the master needs %s, because %s", name, cause)
	}

	return ""
}

// ClusterShutdownBlocker returns why the cluster might not start again from any majority of its voters, or "".
func ClusterShutdownBlocker(status *antlerv1.ClusterStatus) string {
	if !status.GetAuthority().GetQuorum() {
		return "there is no quorum"
	}

	for _, node := range status.GetNodes() {
		if problem := cmp.Or(checkMember(node), checkReplica(node), checkVerified(node, "")); problem != "" {
			return problem
		}

		// Any replica may become active at the next start.
		if problem := checkVerified(node, node.GetName()); problem != "" {
			return node.GetName() + ": " + problem
		}
	}

	return ""
}

func hasRole(node *antlerv1.NodeStatus, role config.Role) bool {
	return slices.Contains(node.GetRoles(), string(role))
}

func isVoter(node *antlerv1.NodeStatus) bool {
	return node.GetReplica() != nil || !node.GetJoining() && (hasRole(node, config.RoleMetadata) || hasRole(node, config.RoleWitness))
}

func countNodes(status *antlerv1.ClusterStatus, match func(*antlerv1.NodeStatus) bool) int {
	count := 0

	for _, node := range status.GetNodes() {
		if match(node) {
			count++
		}
	}

	return count
}
