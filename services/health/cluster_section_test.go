package health_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/health/healthtest"
)

func viewWithDigests(digests ...string) health.View {
	view := healthtest.View()

	for i, digest := range digests {
		healthtest.Edit(&view, view.Cluster.Nodes[i].Name, func(r *resources.NodeReportSpec) { r.Report.ClusterDigest = digest })
	}

	return view
}

func TestDifferentClusterSectionsWarnAndBlockNothing(t *testing.T) {
	status := viewWithDigests("a", "b", "a").Status()

	require.Len(t, status.Problems, 1)
	require.Equal(t, string(reasons.ConfigDiffers), status.Problems[0].Reason)
	require.Contains(t, status.Problems[0].Summary, "one on n1, n3; one on n2")

	for _, node := range status.Nodes {
		require.Empty(t, health.NodeProblem(status, node.Name))
		require.Empty(t, health.RestartBlocker(status, node.Name))
	}
}

func TestOldAndUnreachableNodesAreNotCompared(t *testing.T) {
	require.Empty(t, viewWithDigests("a", "", "a").Problems())

	view := viewWithDigests("a", "a", "b")
	healthtest.Edit(&view, "n3", func(r *resources.NodeReportSpec) { r.Alive = false })

	for _, problem := range view.Problems() {
		require.NotEqual(t, string(reasons.ConfigDiffers), problem.Reason)
	}
}
