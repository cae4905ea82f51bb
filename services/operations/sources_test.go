package operations

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health/healthtest"
)

// A blank disk that replaces an up-to-date replica must not be listed as current.
func TestUnreadableReplicasAreDescribed(t *testing.T) {
	view := healthtest.View()
	healthtest.Edit(&view, "n2", func(r *resources.NodeReportSpec) { r.Report.Replica.Disk = "Inconsistent" })

	reply := &antlerv1.ListSourcesResponse{}
	addUnreadableReplicas(view, reply)

	require.Len(t, reply.Sources, 2)
	require.Equal(t, "it has every acknowledged write; it is readable only while its node is active", reply.Sources[0].Note)
	require.Empty(t, reply.Sources[0].Problem)
	require.Contains(t, reply.Sources[1].Problem, "its disk is blank")
	require.False(t, reply.Sources[1].Current)

	healthtest.Edit(&view, "n2", func(r *resources.NodeReportSpec) { r.Alive = false })
	require.Contains(t, describeReplica(view, "n2").Problem, "bring the node back")

	view.Authority.UpToDate = []string{"n1"}
	require.Contains(t, describeReplica(view, "n2").Problem, "lacks acknowledged writes")
}
