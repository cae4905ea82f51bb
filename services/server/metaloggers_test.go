package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/api/resources"
)

func TestMetaloggerProblem(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*snapshot)
		want   string
	}{
		"it is where the master is": {func(*snapshot) {}, ""},
		"it has stood still": {func(s *snapshot) {
			s.change("n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger.LastChange = testTime().Add(-time.Hour) })
		}, "the metalogger on n3 has no change after 2026-03-01T11:00:00Z: should both replicas be lost, what came then is lost as well"},
		"it has nothing": {func(s *snapshot) {
			s.change("n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger = resources.MetaloggerReport{} })
		}, "the metalogger on n3 has nothing: should both replicas be lost, what came then is lost as well"},
		"its node doesn't tell yet": {func(s *snapshot) {
			s.change("n3", func(r *resources.NodeReportSpec) {
				r.Report.Metalogger, r.Report.Version = resources.MetaloggerReport{}, "v0"
			})
		}, ""},
		"the master has just begun": {func(s *snapshot) {
			s.since = testTime().Add(-time.Minute)
			s.change("n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger.LastChange = testTime().Add(-time.Hour) })
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthySnapshot(t)
			s.cluster.Nodes[2].Roles = append(s.cluster.Nodes[2].Roles, config.RoleMetalogger)
			s.change("n3", func(r *resources.NodeReportSpec) { r.Report.Metalogger.LastChange = testTime().Add(-time.Minute) })
			tc.change(&s)

			problems := s.problems()
			if tc.want == "" {
				require.Empty(t, problems)
			} else {
				require.Len(t, problems, 1)
				require.Equal(t, tc.want, problems[0].GetSummary())
			}
		})
	}
}
