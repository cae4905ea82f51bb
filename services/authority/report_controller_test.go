package authority_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/resources"
	"antler/services/authority"
)

// reportChannel passes every report to the test.
type reportChannel chan resources.Report

func (l reportChannel) Report(r resources.Report) { l <- r }

// The leader decides by these values, which nodes of other versions report too.
func TestReplicaPhaseValuesAreStable(t *testing.T) {
	require.EqualValues(t, "blank", resources.ReplicaPhaseBlank)
	require.EqualValues(t, "up", resources.ReplicaPhaseUp)
}

func TestReportFollowsTheStatuses(t *testing.T) {
	reports := make(reportChannel)
	st := state.WrapCore(namespaced.NewState(inmem.Build))

	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)
	require.NoError(t, rt.RegisterController(&authority.ReportController{Authority: reports, Version: "1.2", ClusterDigest: "ab"}))

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)

	var wg sync.WaitGroup

	wg.Go(func() {
		if err := rt.Run(ctx); err != nil {
			t.Errorf("run: %v", err)
		}
	})

	until := func(condition func(resources.Report) bool) resources.Report {
		for {
			select {
			case r := <-reports:
				if condition(r) {
					return r
				}
			case <-ctx.Done():
				require.Fail(t, "timeout")
			}
		}
	}

	replica := resources.NewReplicaStatus()
	*replica.TypedSpec() = resources.ReplicaStatusSpec{Phase: resources.ReplicaPhaseUp, Disk: "UpToDate", Role: resources.RolePrimary}
	require.NoError(t, st.Create(ctx, replica))
	until(func(r resources.Report) bool {
		return r.Replica == resources.ReplicaReport{Phase: "up", Disk: "UpToDate", Role: "Primary"}
	})

	master := resources.NewMasterStatus()
	*master.TypedSpec() = resources.MasterStatusSpec{Phase: resources.MasterPhaseServing, Epoch: 3, MetaVersion: 9}
	require.NoError(t, st.Create(ctx, master))

	process := resources.NewContainerStatus("master")
	process.TypedSpec().Running = true
	require.NoError(t, st.Create(ctx, process))

	r := until(func(r resources.Report) bool { return r.Master.Phase == "serving" && r.Services["master"] == "running" })
	require.EqualValues(t, 3, r.Master.Epoch)
	require.EqualValues(t, 9, r.Master.MetaVersion)
	require.Equal(t, "1.2", r.Version)

	floating := resources.NewAddressStatus()
	floating.TypedSpec().Held, floating.TypedSpec().Error = []string{"10.0.0.9"}, "address conflict"
	require.NoError(t, st.Create(ctx, floating))
	until(func(r resources.Report) bool {
		return slices.Equal(r.Addresses, []string{"10.0.0.9"}) && r.AddressError == "address conflict"
	})

	card := resources.NewStateDiskStatus()
	card.TypedSpec().Error = "it is full"
	require.NoError(t, st.Create(ctx, card))
	until(func(r resources.Report) bool { return r.StateError == "it is full" && r.ClusterDigest == "ab" })

	logger := resources.NewMetaloggerStatus()
	logger.TypedSpec().MetaVersion = 8
	require.NoError(t, st.Create(ctx, logger))
	until(func(r resources.Report) bool { return r.Metalogger.MetaVersion == 8 })

	// The controller may be blocked on sending a report.
	cancel()

	done := make(chan struct{})

	go func() { wg.Wait(); close(done) }()

	for {
		select {
		case <-reports:
		case <-done:
			return
		}
	}
}
