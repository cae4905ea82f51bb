package health

import (
	"slices"

	antlerv1 "antler/api/antler/v1"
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

	problemList(merged.Problems).sort()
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
			node.Error = peer.Nodes[i].Error
		}
	}

	for _, problem := range peer.Problems {
		known := slices.ContainsFunc(into.Problems, func(p *antlerv1.Problem) bool { return p.Summary == problem.Summary })
		if !known && (problem.Node == name || active && problem.Node == "") {
			into.Problems = append(into.Problems, problem)
		}
	}
}
