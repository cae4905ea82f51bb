package csidriver

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/volume"
)

// fakeCluster emulates the quorum's record of dead nodes, the event log, and mfsmaster's session count per node.
type fakeCluster struct {
	mu       sync.Mutex
	dead     string
	events   chan string
	sessions map[string]int
}

func (r *fakeCluster) endSessions(_ context.Context, node string) (ended, connected int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	ended = r.sessions[node]
	delete(r.sessions, node)

	return ended, 0, nil
}

func (r *fakeCluster) isDead(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	return r.dead == node
}

func (r *fakeCluster) setDead(dead string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.dead = dead
}

// Emit implements events.Emitter.
func (r *fakeCluster) Emit(kind events.Kind, epoch uint64, message string) {
	r.events <- fmt.Sprintf("%s@%d: %s", kind, epoch, message)
}

func TestReleaseControllerReleasesDeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t)
		quorum := &fakeCluster{events: make(chan string, 9)}
		fx.controller.IsDead = quorum.isDead
		handle := fx.create(t, "pvc-1", nil)

		require.NoError(t, stage(t, fx.n1, handle, rwo))
		require.Equal(t, codes.FailedPrecondition, status.Code(stage(t, fx.n2, handle, rwo)), "n1 is not recorded as dead yet")

		st := state.WrapCore(namespaced.NewState(inmem.Build))
		rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
		require.NoError(t, err)
		quorum.sessions = map[string]int{"n1": 2, "n2": 1}
		require.NoError(t, rt.RegisterController(&ReleaseController{
			Volumes: fx.store, EndSessions: quorum.endSessions, Nodes: []string{"n1", "n2"}, IsDead: quorum.isDead, Events: quorum,
		}))

		go func() { _ = rt.Run(t.Context()) }()

		master := resources.NewMasterStatus()
		master.TypedSpec().Phase, master.TypedSpec().Epoch = resources.MasterPhaseServing, 5
		require.NoError(t, st.Create(t.Context(), master))

		quorum.setDead("n1")
		require.NoError(t, st.Create(t.Context(), resources.NewAuthorityStatus()))
		synctest.Wait()
		require.Empty(t, quorum.events, "mfsmaster is not responding yet")

		_, err = safe.StateUpdateWithConflicts(t.Context(), st, master.Metadata(), func(m *resources.MasterStatus) error {
			m.TypedSpec().Answering = true

			return nil
		})
		require.NoError(t, err)
		require.Equal(t, "sessions.ended@5: removed 2 sessions of dead node n1 and released its file locks", <-quorum.events)
		require.Equal(t, "volume.released@5: released volume pvc-1 from dead node n1: other nodes can attach it", <-quorum.events)

		require.NoError(t, stage(t, fx.n2, handle, rwo))

		_, err = fx.controller.ControllerPublishVolume(t.Context(), &csi.ControllerPublishVolumeRequest{VolumeId: handle, NodeId: "n1", VolumeCapability: capability(rwo)})
		require.Equal(t, codes.Unavailable, status.Code(err), "a dead node must contact the quorum first")
		synctest.Wait()
		require.Empty(t, quorum.events, "n2 keeps its attachment")

		left, _, err := quorum.endSessions(t.Context(), "n2")
		require.NoError(t, err)
		require.Equal(t, 1, left, "n2 keeps its session")

		// A call that n1 sent before it died is executed only now.
		late, err := fx.store.Create(t.Context(), volume.Spec{Name: "pvc-2", Size: 1 << 20})
		require.NoError(t, err)
		_, err = fx.store.Attach(t.Context(), late.Name, late.ID, "n1", volume.Attachment{Exclusive: true})
		require.NoError(t, err)

		time.Sleep(releaseInterval)
		synctest.Wait()
		require.Len(t, quorum.events, 1)
		require.Equal(t, "volume.released@5: released volume pvc-2 from dead node n1: other nodes can attach it", <-quorum.events)
	})
}

// A node that returns during a release pass keeps the attachments that it has created since.
func TestRecoveredNodeKeepsAttachments(t *testing.T) {
	fx := newFixture(t)
	require.NoError(t, stage(t, fx.n1, fx.create(t, "pvc-1", nil), rwo))

	v, err := fx.store.Get(t.Context(), "pvc-1")
	require.NoError(t, err)

	released, err := fx.store.ReleaseAttachment(t.Context(), v.Name, v.ID, "n1", func() bool { return false })
	require.NoError(t, err)
	require.False(t, released)

	v, err = fx.store.Get(t.Context(), "pvc-1")
	require.NoError(t, err)
	require.Equal(t, []string{"n1"}, v.AttachedNodes())
}
