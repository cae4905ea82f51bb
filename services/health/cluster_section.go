package health

import (
	"maps"
	"slices"
	"strings"

	"antler/api/reasons"
)

// clusterSectionProblem warns if the running nodes have different cluster sections. It ignores nodes that report no
// digest, as older versions do. It blocks no restart, because the sections differ during every rolling change.
func (v View) clusterSectionProblem(list *problemList) {
	var digests []string

	nodes := map[string][]string{}

	for _, name := range slices.Sorted(maps.Keys(v.Reports)) {
		digest := v.Reports[name].Report.ClusterDigest
		if _, member := v.Cluster.Member(name); !member || !v.Reports[name].Alive || digest == "" {
			continue
		}

		if nodes[digest] == nil {
			digests = append(digests, digest)
		}

		nodes[digest] = append(nodes[digest], name)
	}

	if len(digests) < 2 {
		return
	}

	groups := make([]string, 0, len(digests))
	for _, digest := range digests {
		groups = append(groups, "one on "+strings.Join(nodes[digest], ", "))
	}

	list.addWarning(reasons.ConfigDiffers, "", "the nodes' configurations have different cluster sections: "+strings.Join(groups, "; "),
		"this is expected during a rolling change; otherwise apply the files of one `antlerctl gen config` run to all nodes: "+
			"`antlerctl node configure --dry-run FILE...` shows the differences")
}
