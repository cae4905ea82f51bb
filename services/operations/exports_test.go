package operations

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/services/health"
)

func TestExportsNeedEveryReplicaNode(t *testing.T) {
	check := func(standby resources.NodeReportSpec, profile string) error {
		return checkExportSupport(health.View{
			Self: "n1", Cluster: config.Cluster{Nodes: []config.Member{{Name: "n1"}, {Name: "n2"}, {Name: "witness"}}},
			Authority: resources.AuthorityStatusSpec{Replicas: []string{"n1", "n2"}, TimingProfile: profile},
			Reports:   map[string]resources.NodeReportSpec{"n2": standby},
		})
	}

	require.NoError(t, check(resources.NodeReportSpec{Alive: true, Report: resources.Report{Profiles: []string{"standard"}}}, ""))
	require.NoError(t, check(resources.NodeReportSpec{}, "standard"))
	require.ErrorContains(t, check(resources.NodeReportSpec{Alive: true}, "standard"), "is too old")
	require.ErrorContains(t, check(resources.NodeReportSpec{}, ""), "unreachable")
}

func TestExportPasswordIsItsOwn(t *testing.T) {
	cluster := config.Cluster{Password: "opens-everything"}

	_, err := exportSpec(cluster, &antlerv1.CreateExportRequest{Password: cluster.Password})
	require.ErrorContains(t, err, "the cluster's own")

	spec, err := exportSpec(cluster, &antlerv1.CreateExportRequest{})
	require.NoError(t, err)
	require.NotEmpty(t, spec.Password)
}
