package moosefs

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/mfs/protocol"
)

// sessionMaster is a fake master that ends only disconnected sessions.
type sessionMaster struct {
	mu      sync.Mutex
	all     []protocol.Session
	err     error
	queries int
}

func (m *sessionMaster) Sessions(context.Context) ([]protocol.Session, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.queries++

	return slices.Clone(m.all), m.err
}

func (m *sessionMaster) EndSession(_ context.Context, id uint32) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if slices.ContainsFunc(m.all, func(s protocol.Session) bool { return s.ID == id && s.Connected }) {
		return false, nil
	}

	m.all = slices.DeleteFunc(m.all, func(s protocol.Session) bool { return s.ID == id })

	return true, nil
}

func (m *sessionMaster) set(err error, all ...protocol.Session) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.all, m.err, m.queries = all, err, 0
}

// remaining returns the IDs of the remaining sessions, and the number of queries.
func (m *sessionMaster) remaining() (ids []uint32, queries int) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, s := range m.all {
		ids = append(ids, s.ID)
	}

	return ids, m.queries
}

var (
	self  = netip.MustParseAddr("10.0.0.1")
	other = netip.MustParseAddr("10.77.0.1")
)

func TestSessionControllerEndsStaleSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, events := &sessionMaster{}, &recordedEvents{}
		ctx, st := startControllers(t, &SessionController{
			Master: func(string) (Sessions, func()) { return master, func() {} }, VolumeDir: "/mounts", Events: events,
		})
		before := protocol.Session{ID: 1, Address: self, Path: "/mnt"}
		now := protocol.Session{ID: 5, Address: self, Path: "/mnt", Connected: true}

		// The node is partitioned, possibly for a long time. No newer session has replaced this one.
		master.set(nil, before)
		setMountStatus(ctx, t, st, 100, false)
		time.Sleep(sessionRetryInterval + time.Second/10)
		require.Empty(t, events.text())

		// The node lost power. At first the master considers the old process connected.
		before.Connected = true
		master.set(nil, before, now,
			protocol.Session{ID: 2, Address: self, Path: "/mounts/unstaged"},
			protocol.Session{ID: 3, Address: self, Path: "/mounts/staged"},
			protocol.Session{ID: 4, Address: self, Path: "/not/managed"},
			protocol.Session{ID: 6, Address: other, Path: "/mnt"},
			protocol.Session{ID: 7, Address: self, Path: "/mounts/ended", Closed: true})
		require.NoError(t, st.Create(ctx, resources.NewVolumeMountSpec("staged")))
		setMountStatus(ctx, t, st, 200, true)
		time.Sleep(time.Second)

		ids, _ := master.remaining()
		require.Equal(t, []uint32{1, 5, 3, 4, 6, 7}, ids)

		// The master fails over. It does not answer at first, and then no client has reconnected yet.
		before.Connected, now.Connected = false, false
		master.set(errors.New("master moved"), before, now)
		time.Sleep(sessionRetryInterval + time.Second/10)

		master.set(nil, before, now)
		time.Sleep(sessionRetryInterval + time.Second/10)

		ids, _ = master.remaining()
		require.Equal(t, []uint32{1, 5}, ids)

		now.Connected = true
		master.set(nil, before, now)
		time.Sleep(sessionRetryInterval + time.Second/10)

		ids, _ = master.remaining()
		require.Equal(t, []uint32{5}, ids)

		// The session of an unchanged process is not stale, even if the master shows it as disconnected.
		now.Connected = false
		master.set(nil, now)
		setMountStatus(ctx, t, st, 200, false)
		setMountStatus(ctx, t, st, 200, true)
		time.Sleep(sessionRetryInterval + time.Second/10)

		ids, queries := master.remaining()
		require.Equal(t, []uint32{5}, ids)
		require.Zero(t, queries)

		// The process died and was restarted.
		master.set(nil, now, protocol.Session{ID: 8, Address: self, Path: "/mnt", Connected: true})
		setMountStatus(ctx, t, st, 300, true)
		time.Sleep(time.Second)

		ids, _ = master.remaining()
		require.Equal(t, []uint32{8}, ids)
		require.Contains(t, events.text(), "sessions.ended: ended 1 stale mount sessions of this node")
	})
}

// setMountStatus writes the status of the node-wide mount.
func setMountStatus(ctx context.Context, t *testing.T, st state.State, pid int, alive bool) {
	t.Helper()

	spec := resources.MountStatusSpec{Path: "/mnt", Mounted: true, PID: pid, Alive: alive}
	res := resources.NewMountStatus(ClientMountContainer)
	*res.TypedSpec() = spec

	err := st.Create(ctx, res)
	if state.IsConflictError(err) {
		_, err = safe.StateUpdateWithConflicts(ctx, st, res.Metadata(), func(m *resources.MountStatus) error {
			*m.TypedSpec() = spec

			return nil
		})
	}

	require.NoError(t, err)
}

func TestEndSessionsOfHost(t *testing.T) {
	master := &sessionMaster{}
	master.set(nil, protocol.Session{ID: 1, Address: other, Path: "/a"}, protocol.Session{ID: 2, Address: other, Path: "/b", Connected: true},
		protocol.Session{ID: 3, Address: self, Path: "/a"})

	ended, connected, err := EndSessions(t.Context(), master, other)
	require.NoError(t, err)
	require.Equal(t, []int{1, 1}, []int{ended, connected})

	ids, _ := master.remaining()
	require.Equal(t, []uint32{2, 3}, ids)

	master.set(errors.New("no answer"))

	_, _, err = EndSessions(t.Context(), master, other)
	require.ErrorContains(t, err, "no answer")
}
