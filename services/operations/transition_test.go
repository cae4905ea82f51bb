package operations

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/eventlog"
	"antler/services/health"
	"antler/services/health/healthtest"
)

// reasonOf returns the reason code of an API error.
func reasonOf(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}

	return ""
}

func newSwitchover(send func(*antlerv1.Progress) error) *transition {
	return New(Options{Now: healthtest.Now}).newTransition("switch over to n2", "n2", healthtest.View(), send)
}

// The state can regress while a switchover waits for the online verify.
func TestSwitchoverBlocker(t *testing.T) {
	blocker := func(edit func(*health.View, *resources.ReplicaReport)) string {
		view := healthtest.View()
		healthtest.Edit(&view, "n1", func(r *resources.NodeReportSpec) { edit(&view, &r.Report.Replica) })

		return switchoverBlocker(view, "n2")
	}

	for want, edit := range map[string]func(*health.View, *resources.ReplicaReport){
		"": func(*health.View, *resources.ReplicaReport) {},
		"online verify": func(_ *health.View, r *resources.ReplicaReport) {
			r.Comparison = string(resources.VerifyPending)
		},
		"lacks acknowledged writes": func(v *health.View, _ *resources.ReplicaReport) { v.Authority.UpToDate = []string{"n1"} },
		"n1 is not replicating":     func(_ *health.View, r *resources.ReplicaReport) { r.Connection = "Connecting" },
		"not replicating to n2":     func(_ *health.View, r *resources.ReplicaReport) { r.Role = "Secondary" },
		"no quorum":                 func(v *health.View, _ *resources.ReplicaReport) { v.Authority.HaveQuorum = false },
		"no active master":          func(v *health.View, _ *resources.ReplicaReport) { v.Authority.Holder = "" },
		"n2 is taking over":         func(v *health.View, _ *resources.ReplicaReport) { v.Authority.Holder = "n2" },
	} {
		got := blocker(edit)
		require.Equal(t, want == "", got == "", got)
		require.Contains(t, got, want)
	}

	require.Empty(t, blocker(func(v *health.View, r *resources.ReplicaReport) {
		r.Comparison = string(resources.VerifyPending)
		v.Reports["n2"] = resources.NodeReportSpec{}
	}), "an unreachable target is rejected without waiting")
}

// A request was abandoned if it appeared and disappeared while the holder stayed. One that has not appeared yet was not.
func TestOutcomeDetectsAbandonedSwitchover(t *testing.T) {
	holding, released := healthtest.Authority("n1", "n1", 5), healthtest.Authority("n1", "", 5)
	requested := holding
	requested.Target = "n2"

	for _, tc := range []struct {
		name      string
		seen      []resources.AuthorityStatusSpec
		abandoned bool
	}{
		{"not seen yet", []resources.AuthorityStatusSpec{holding, holding}, false},
		{"pending", []resources.AuthorityStatusSpec{holding, requested}, false},
		{"released", []resources.AuthorityStatusSpec{requested, released}, false},
		{"abandoned", []resources.AuthorityStatusSpec{requested, holding}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			switchover := newSwitchover(nil)

			var err error

			for _, spec := range tc.seen {
				_, err = switchover.outcome(t.Context(), health.View{Authority: spec})
			}

			if !tc.abandoned {
				require.NoError(t, err)

				return
			}

			require.Equal(t, "NOT_RELEASED", reasonOf(err))
			require.Equal(t, "switch over to n2: n1 did not step down in time and remains active", status.Convert(err).Message())
		})
	}
}

func TestFollowSendsNoProgressBeforeCommit(t *testing.T) {
	for range 50 { // select picks a ready channel at random
		events, proposed := make(chan eventlog.Event, 1), make(chan error, 1)
		events <- eventlog.Event{Kind: "authority.leader", Message: "no leader"}

		proposed <- &fsm.Rejection{Code: fsm.ErrNotUpToDate, Detail: "n2 lacks writes"}

		switchover := newSwitchover(func(progress *antlerv1.Progress) error {
			require.Fail(t, "unexpected progress", "%v", progress)

			return nil
		})
		require.Equal(t, "NOT_UP_TO_DATE", reasonOf(switchover.follow(t.Context(), nil, events, proposed)))
	}
}
