package health_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/health/healthtest"
)

func TestMetaloggerProblem(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*health.View)
		want   string
	}{
		"it is where the master is": {func(*health.View) {}, ""},
		"it has stood still": {func(s *health.View) {
			healthtest.Edit(s, "n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger.LastChange = healthtest.Now().Add(-time.Hour) })
		}, "the metalogger on n3 has no change after 2026-03-01T11:00:00Z: should both replicas be lost, what came then is lost as well"},
		"it has nothing": {func(s *health.View) {
			healthtest.Edit(s, "n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger = resources.MetaloggerReport{} })
		}, "the metalogger on n3 has nothing: should both replicas be lost, what came then is lost as well"},
		"its node doesn't tell yet": {func(s *health.View) {
			healthtest.Edit(s, "n3", func(r *resources.NodeReportSpec) {
				r.Report.Metalogger, r.Report.Version = resources.MetaloggerReport{}, "v0"
			})
		}, ""},
		"the master has just begun": {func(s *health.View) {
			s.ActiveSince = healthtest.Now().Add(-time.Minute)
			healthtest.Edit(s, "n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger.LastChange = healthtest.Now().Add(-time.Hour) })
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthtest.View()
			s.Cluster.Nodes[2].Roles = append(s.Cluster.Nodes[2].Roles, config.RoleMetalogger)
			healthtest.Edit(&s, "n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger.LastChange = healthtest.Now().Add(-time.Minute) })
			tc.change(&s)

			problems := s.Problems()
			if tc.want == "" {
				require.Empty(t, problems)
			} else {
				require.Len(t, problems, 1)
				require.Equal(t, tc.want, problems[0].GetSummary())
			}
		})
	}
}
