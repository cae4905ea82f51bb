package metadata_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"antler/api/constants"
	"antler/api/resources"
	"antler/services/metadata"
	"antler/services/mfs/files"
	"antler/services/mfs/follower"
)

const (
	following = "follow 192.0.2.10:9421 192.0.2.10:9419"
	promoting = "promote " + metadata.DataPath + " at 50"
	promoted  = "metadata.follower-promoted"
	coldStart = "metadata.cold-start"
)

var runSpec = resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"}

func (m *fakeNode) Follow(_ context.Context, master follower.Master) {
	m.record("follow " + master.Clients + " " + master.Metaloggers)
}

func (m *fakeNode) Promote(dir string, stored files.Stored) (follower.Promotion, error) {
	m.record(fmt.Sprintf("promote %s at %d", dir, stored.Version))

	return follower.Promotion{Version: stored.Version}, m.doubt
}

func (*fakeNode) Close() {}

func (m *fakeNode) peerReport() (resources.NodeReportSpec, bool) {
	return m.peer, !m.peerOutdated
}

func (m *fakeNode) awaitSpare(t *testing.T, env ...string) {
	t.Helper()

	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
		a.ElementsMatch(env, r.TypedSpec().SpareEnv)
	})
}

func TestFollowerIsPromotedAfterThePreparation(t *testing.T) {
	for event, doubt := range map[string]error{promoted: nil, coldStart: errors.New("another run")} {
		t.Run(event, func(t *testing.T) {
			m := formattedNode()
			m.doubt = doubt
			start(t, m)
			m.setSpec(t, resources.MasterSpecSpec{Epoch: 1})
			m.awaitSpare(t, follower.StandbyEnv(constants.StandbyDir))

			m.setSpec(t, runSpec)
			m.awaitStartRequest(t, 1)

			const clock = "observed the last metadata change: 1000"

			want := []string{following, "mount", "prepare", clock, promoting, event}
			require.Equal(t, want, slices.Compact(m.only(following, "mount", "prepare", clock, promoting, promoted, coldStart)))
		})
	}
}

func TestFollowerIsNotPromotedOnStaleMetadata(t *testing.T) {
	m, spec := formattedNode(), runSpec
	spec.MinMetaVersion = 51
	start(t, m)
	m.setSpec(t, spec)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
	})
	require.False(t, m.called(promoting))
}

func TestDisabledFollowers(t *testing.T) {
	m := formattedNode()
	m.noFollowers = true
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Epoch: 1})
	m.awaitSpare(t)

	m.setSpec(t, runSpec)
	m.awaitStartRequest(t, 1)
	require.Empty(t, m.only(following, promoting, promoted, coldStart))
}

func TestFailedMasterFailsOverOnlyIfThatIsFaster(t *testing.T) {
	for name, change := range map[string]func(*fakeNode, *resources.Report){
		"":                 nil,
		"small metadata":   func(_ *fakeNode, r *resources.Report) { r.Follower.LoadTime = time.Second },
		"still loading":    func(_ *fakeNode, r *resources.Report) { r.Follower.Phase = resources.FollowerPhaseLoading },
		"released version": func(_ *fakeNode, r *resources.Report) { r.Follower = resources.FollowerStatusSpec{} },
		"shutting down":    func(_ *fakeNode, r *resources.Report) { r.Leaving = true },
		"no address":       func(_ *fakeNode, r *resources.Report) { r.AddressError = "no link" },
		"disconnected":     func(_ *fakeNode, r *resources.Report) { r.Replica.Connection = "Connecting" },
		"inconsistent":     func(_ *fakeNode, r *resources.Report) { r.Replica.Disk = "Inconsistent" },
		"unreachable":      func(m *fakeNode, _ *resources.Report) { m.peer.Alive = false },
		"outdated":         func(m *fakeNode, _ *resources.Report) { m.peerOutdated = true },
	} {
		t.Run(name, func(t *testing.T) {
			m, want := formattedNode(), resources.MasterPhaseFailed
			m.peer = resources.NodeReportSpec{Alive: true, Report: resources.Report{
				Replica:  resources.ReplicaReport{Connection: "Connected", Disk: "UpToDate"},
				Follower: resources.FollowerStatusSpec{Phase: resources.FollowerPhaseReady, LoadTime: 10 * time.Second},
			}}

			if change != nil {
				change(m, &m.peer.Report)

				want = resources.MasterPhaseRestarting
			}

			serve(t, m, runSpec)
			require.NoError(t, m.setRunning(false))
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(want, s.Phase) })
			require.True(t, m.called("kill"))
		})
	}
}

func TestRestartInPlaceIsNotReportedAsColdStart(t *testing.T) {
	m := formattedNode()
	m.doubt = errors.New("there is no follower")
	serve(t, m, runSpec)

	require.NoError(t, m.setRunning(false))
	m.stopContainer(t, 2)
	m.awaitStartRequest(t, 3)
	require.Equal(t, []string{promoting, coldStart, promoting}, m.only(promoting, coldStart))
}

func TestFollowerStatusIsPublished(t *testing.T) {
	var current atomic.Pointer[follower.Status]

	current.Store(&follower.Status{})

	st := state.WrapCore(namespaced.NewState(inmem.Build))
	r, err := runtime.NewRuntime(st, zap.NewNop())
	require.NoError(t, err)
	require.NoError(t, r.RegisterController(&metadata.FollowerStatusController{
		Status: func() follower.Status { return *current.Load() }, Interval: time.Millisecond,
	}))

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()

	go r.Run(ctx)

	for status, want := range map[follower.Status]resources.FollowerStatusSpec{
		{}:                     {},
		{Error: "no master"}:   {Phase: resources.FollowerPhaseWaiting, Error: "no master"},
		{Run: "a", Version: 5}: {Phase: resources.FollowerPhaseLoading, MetaVersion: 5},
		{Run: "a", Ready: true, Version: 9, Lag: 2, LoadTime: 1234 * time.Millisecond}: {
			Phase: resources.FollowerPhaseReady, MetaVersion: 9, Lag: 2, LoadTime: 1200 * time.Millisecond,
		},
	} {
		current.Store(&status)
		rtestutils.AssertResource(ctx, t, st, resources.FollowerStatusID, func(r *resources.FollowerStatus, a *assert.Assertions) {
			a.Equal(want, *r.TypedSpec())
		})
	}
}
