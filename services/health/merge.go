package health

import (
	"slices"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
)

// Merge adds to the local status what only the other nodes know, and returns the result. If the local node has no quorum,
// the result is based on the status of a peer that has one. All statuses must list the same number of nodes. Merge may
// modify its arguments.
func Merge(local *antlerv1.ClusterStatus, peers []*antlerv1.ClusterStatus) *antlerv1.ClusterStatus {
	merged := local

	if i := slices.IndexFunc(peers, func(s *antlerv1.ClusterStatus) bool { return s.Authority.Quorum }); i >= 0 && !local.Authority.Quorum {
		merged = peers[i]
	}

	for _, peer := range peers {
		if peer != merged {
			mergePeer(merged, peer)
		}
	}

	problems := withoutConsequences(merged.Problems, merged.Nodes)
	problems.sort()

	merged.Problems = problems
	merged.Health = healthOf(merged)

	return merged
}

// mergePeer adds a peer's knowledge of itself to the status.
func mergePeer(into, peer *antlerv1.ClusterStatus) {
	name := peer.AnsweredBy
	active := into.Serving.Node == name && peer.Serving.Node == name && peer.Serving.Epoch == into.Serving.Epoch

	if active {
		into.Serving = peer.Serving
		// The active node decides on cluster-wide problems. Just after a failover, only it knows that missing
		// chunkservers are about to reconnect.
		into.Problems = slices.DeleteFunc(into.Problems, func(p *antlerv1.Problem) bool { return p.Node == "" })
	}

	for i, node := range into.Nodes {
		if node.Name == name {
			node.Error, node.K3S = peer.Nodes[i].Error, K3sOf(peer, name)
			// While the cluster grows, this node's configuration may not have the peer's new role yet.
			node.Joining = node.Joining || peer.Nodes[i].Joining
			node.Leaving, node.StalePods = node.Leaving || peer.Nodes[i].Leaving, peer.Nodes[i].StalePods
		}
	}

	for _, problem := range peer.Problems {
		// If no node has a quorum, that is one problem.
		sharedQuorumLoss := hasReason(problem, reasons.NoQuorum) && !into.Authority.Quorum

		if (problem.Node == name || active && problem.Node == "") && !sharedQuorumLoss {
			into.Problems = mergeProblem(into.Problems, problem)
		}
	}

	// The active node omits disconnected chunkservers if it knows the cause. That cause may not have reached this node yet.
	if active && int(peer.Space.GetChunkservers()) < len(runningChunkservers(into.Nodes)) {
		reported := func(p *antlerv1.Problem) bool {
			return hasReason(p, reasons.ChunkserversMissing, reasons.ChunkserversReturning)
		}
		if !slices.ContainsFunc(into.Problems, reported) {
			into.Problems = append(into.Problems, chunkserversMissingProblem(peer.Space))
		}
	}
}

// mergeProblem adds a peer's problem to the list. If the list already has that problem, the more severe one is kept.
func mergeProblem(problems []*antlerv1.Problem, problem *antlerv1.Problem) []*antlerv1.Problem {
	i := slices.IndexFunc(problems, func(known *antlerv1.Problem) bool { return covers(known, problem) })
	if i < 0 {
		return append(problems, problem)
	}

	if problem.Severity > problems[i].Severity {
		problems[i] = problem
	}

	return problems
}

// covers reports whether known already reports the same thing as a peer's problem. Their texts can differ: the nodes
// observe at different moments, and may run different versions.
func covers(known, problem *antlerv1.Problem) bool {
	both := func(oneOf ...reasons.Reason) bool { return hasReason(known, oneOf...) && hasReason(problem, oneOf...) }

	switch {
	case known.Summary == problem.Summary, both(reasons.NotServing, reasons.Switchover):
		return true
	case known.Node != problem.Node || problem.Reason == "":
		return false
	case both(reasons.ReplicaFailed, reasons.ReplicaMissing, reasons.ReplicaFrozen, reasons.ReplicaSyncing, reasons.ReplicaOutdated):
		// These are the states of one replica.
		return true
	default:
		return known.Reason == problem.Reason && known.Subject == problem.Subject
	}
}
