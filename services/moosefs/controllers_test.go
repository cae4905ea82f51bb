package moosefs

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/protocol"
)

func testConfig() *config.Config {
	roles := []config.Role{config.RoleMetadata, config.RoleChunkserver, config.RoleMetalogger, config.RoleClient}

	return &config.Config{
		Cluster: config.Cluster{
			Name: "test", ID: "5d1c",
			Nodes: []config.Member{
				{Name: "n1", Address: netip.MustParseAddr("10.0.0.1"), Roles: roles},
				{Name: "n2", Address: netip.MustParseAddr("10.77.0.1"), Roles: roles},
			},
			Floating:          []netip.Prefix{netip.MustParsePrefix("fd00::100/64"), netip.MustParsePrefix("10.0.0.100/24")},
			Password:          "client-secret",
			AdminPassword:     "admin-secret",
			ChunkserverSecret: "cs-secret",
			Storage:           config.Storage{Copies: 2, TrashTime: 86400},
		},
		Node: config.Node{Name: "n1", Chunks: []config.ChunkStore{{Device: "/dev/vdb"}, {Path: "/srv/chunks"}}},
	}
}

func startControllers(t *testing.T, controllers ...controller.Controller) (context.Context, state.State) {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	st := state.WrapCore(namespaced.NewState(inmem.Build))

	require.NoError(t, st.Create(ctx, resources.NewNodeConfig(testConfig())))

	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)

	for _, c := range controllers {
		require.NoError(t, rt.RegisterController(c))
	}

	done := make(chan error, 1)

	go func() { done <- rt.Run(ctx) }()

	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})

	return ctx, st
}

type recordedEvents struct {
	mu  sync.Mutex
	all []string
}

func (e *recordedEvents) Emit(kind events.Kind, _ uint64, message string) {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.all = append(e.all, string(kind)+": "+message)
}

func (e *recordedEvents) text() string {
	e.mu.Lock()
	defer e.mu.Unlock()

	return strings.Join(e.all, "\n")
}

type fakeStores map[string]error

func (f fakeStores) Prepare(_ context.Context, index int, store config.ChunkStore, _ StoreOptions) (Store, error) {
	location := store.Device + store.Path

	return Store{Index: index, Device: store.Device, Path: location + "/chunks"}, f[location]
}

func (fakeStores) Check(Store) (Usage, error)       { return Usage{}, nil }
func (fakeStores) Release(Store) error              { return nil }
func (fakeStores) Retain([]config.ChunkStore) error { return nil }

func TestChunkserverUsesReadyStores(t *testing.T) {
	events := &recordedEvents{}
	ctx, st := startControllers(t, &ChunkserverController{
		Stores:   fakeStores{"/srv/chunks": errors.New("refused: holds photos")},
		Drains:   NewDrains(filepath.Join(t.TempDir(), "drains.json")),
		Events:   events,
		DataPath: filepath.Join(t.TempDir(), "chunkserver"),
	})

	rtestutils.AssertResource(ctx, t, st, ChunkserverContainer, func(c *resources.ContainerSpec, assert *assert.Assertions) {
		spec := c.TypedSpec()
		assert.True(spec.Restart)
		assert.NotContains(strings.Join(spec.Args, " "), "secret")
		assert.Equal("/var/lib/antler/chunks/0 =-64MiB\n", spec.Files["mfs/mfshdd.cfg"].Content)

		cfg := spec.Files["mfs/mfschunkserver.cfg"].Content
		assert.Contains(cfg, "MASTER_HOST = 10.0.0.100\n")
		assert.Contains(cfg, "BIND_HOST = 10.0.0.1\n")
		assert.Contains(cfg, "CSSERV_LISTEN_HOST = 10.0.0.1\n")
		assert.Contains(cfg, "AUTH_CODE = cs-secret\n")
	})
	rtestutils.AssertResource(ctx, t, st, "0", func(s *resources.ChunkStoreStatus, assert *assert.Assertions) {
		assert.True(s.TypedSpec().Ready)
		assert.True(s.TypedSpec().Durable)
	})
	rtestutils.AssertResource(ctx, t, st, "1", func(s *resources.ChunkStoreStatus, assert *assert.Assertions) {
		assert.False(s.TypedSpec().Ready)
		assert.Contains(s.TypedSpec().Error, "photos")
	})

	// The event follows the status.
	assert.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Contains(c, events.text(), "chunkstore.refused: refused: holds photos")
	}, 30*time.Second, time.Millisecond)
}

func TestMetaloggerStatusReportsProgress(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "changelog_ml.0.mfs"), []byte("41: 1795402287|A()\n42: 1795402299|B()\n"), 0o600))

	ctx, st := startControllers(t, &MetaloggerStatusController{DataPath: dir})

	rtestutils.AssertResource(ctx, t, st, resources.MetaloggerStatusID, func(m *resources.MetaloggerStatus, assert *assert.Assertions) {
		assert.Equal(resources.MetaloggerStatusSpec{MetaVersion: 43, LastChange: time.Unix(1795402299, 0)}, *m.TypedSpec())
	})
}

func TestMetaloggerChangesDirectoryAfterForcedFailover(t *testing.T) {
	path := filepath.Join(t.TempDir(), "metalogger")
	ctx, st := startControllers(t, &MetaloggerController{DataPath: path})

	record := resources.NewAuthorityStatus()
	record.TypedSpec().ConsentID, record.TypedSpec().HaveQuorum = "consent", true
	require.NoError(t, st.Create(ctx, record))

	rtestutils.AssertResource(ctx, t, st, MetaloggerContainer, func(c *resources.ContainerSpec, assert *assert.Assertions) {
		assert.Contains(c.TypedSpec().Files["mfs/mfsmetalogger.cfg"].Content, "MASTER_HOST = 10.0.0.100\n")
		assert.Equal(path, c.TypedSpec().Mounts[0].Source)
	})

	_, err := safe.StateUpdateWithConflicts(ctx, st, record.Metadata(), func(r *resources.AuthorityStatus) error {
		r.TypedSpec().Audit = []resources.Audit{{Kind: resources.CommandForceGrant, Epoch: 7}, {Kind: "discard", Epoch: 8}}

		return nil
	})
	require.NoError(t, err)
	rtestutils.AssertResource(ctx, t, st, MetaloggerContainer, func(c *resources.ContainerSpec, assert *assert.Assertions) {
		assert.Equal(path+"-7", c.TypedSpec().Mounts[0].Source, "the metalogger must not continue the discarded history")
	})
}

// Without a quorum, a node knows only the decisions made before it went down.
func TestMetaloggerWaitsForQuorum(t *testing.T) {
	c := &MetaloggerController{DataPath: filepath.Join(t.TempDir(), "metalogger")}
	record := &resources.AuthorityStatusSpec{ConsentID: "consent"}
	require.Empty(t, c.directory(record))

	record.HaveQuorum, record.Audit = true, []resources.Audit{{Kind: resources.CommandForceGrant, Epoch: 7}}
	require.Equal(t, c.DataPath+"-7", c.directory(record))
}

// updateMaster changes the master's status.
func updateMaster(ctx context.Context, st state.State, change func(*resources.MasterStatus)) (*resources.MasterStatus, error) {
	return safe.StateUpdateWithConflicts(ctx, st, resources.NewMasterStatus().Metadata(), func(m *resources.MasterStatus) error {
		change(m)

		return nil
	})
}

func TestMountControllerWritesClientAndAdminSpecs(t *testing.T) {
	ctx, st := startControllers(t, &MountController{ClientPath: "/m/client", AdminPath: "/m/admin"})

	rtestutils.AssertResource(ctx, t, st, ClientMountContainer, func(c *resources.ContainerSpec, assert *assert.Assertions) {
		spec := c.TypedSpec()
		options := spec.Files["mfs/mfsmount.cfg"]
		assert.Contains(options.Content, "mfspassword=client-secret\n")
		assert.Contains(options.Content, "mfsbind=10.0.0.1\n")
		assert.False(options.World)
		assert.Equal([]string{"/usr/bin/mfsmount", "-f", "/m/client"}, spec.Args)
		assert.True(spec.Fuse)
		assert.False(spec.RestartOnChange)
	})

	// The admin mount exists before there is a master.
	rtestutils.AssertResource(ctx, t, st, AdminMountContainer, func(c *resources.ContainerSpec, assert *assert.Assertions) {
		assert.Contains(c.TypedSpec().Files["mfs/mfsmount.cfg"].Content, "mfspassword=admin-secret\n")
		assert.Contains(c.TypedSpec().Files["mfs/mfsmount.cfg"].Content, "mfsxattrcacheto=0\n")
		assert.True(c.TypedSpec().RestartOnChange)
	})
}

type fakeProber struct{ err error }

func (p fakeProber) Probe(context.Context, string) (bool, error) { return true, p.err }

func TestMountStatusFollowsContainer(t *testing.T) {
	ctx, st := startControllers(t, &MountStatusController{
		Prober: fakeProber{}, Paths: map[string]string{ClientMountContainer: "/m"},
	})

	container := resources.NewContainerStatus(ClientMountContainer)
	container.TypedSpec().Running = true
	require.NoError(t, st.Create(ctx, container))
	require.NoError(t, st.Create(ctx, resources.NewContainerStatus("other")))

	rtestutils.AssertResource(ctx, t, st, ClientMountContainer, func(s *resources.MountStatus, assert *assert.Assertions) {
		assert.Equal(resources.MountStatusSpec{Path: "/m", Mounted: true, Alive: true}, *s.TypedSpec())
	})
	rtestutils.AssertNoResource[*resources.MountStatus](ctx, t, st, "other")

	require.NoError(t, st.Destroy(ctx, container.Metadata()))
	rtestutils.AssertNoResource[*resources.MountStatus](ctx, t, st, ClientMountContainer)
}

func TestHostMountsReportsPlainDirectoryAsUnmounted(t *testing.T) {
	mounted, err := (&HostMounts{}).Probe(t.Context(), t.TempDir())
	require.NoError(t, err)
	assert.False(t, mounted)
}

func TestStatusOnActiveNode(t *testing.T) {
	synctest.Test(t, testStatusOnActiveNode)
}

func testStatusOnActiveNode(t *testing.T) {
	run := &fakeRunner{answers: map[string]string{
		"mfsgetsclass /m":         "/m: 2CP\n",
		"mfsgettrashretention /m": "/m: 24 (1d)\n",
	}}
	events := &recordedEvents{}
	ctx, st := startControllers(t, &StatusController{
		Master: func(string) (Master, func()) { return answeringMaster{}, func() {} }, Runner: run, Events: events,
	})

	mount := resources.NewMountStatus(AdminMountContainer)
	*mount.TypedSpec() = resources.MountStatusSpec{Path: "/m", Mounted: true, Alive: true}
	require.NoError(t, st.Create(ctx, mount))

	master := resources.NewMasterStatus()
	master.TypedSpec().Answering, master.TypedSpec().Epoch = true, 4
	require.NoError(t, st.Create(ctx, master))

	time.Sleep(failoverPollDelay / 2)
	synctest.Wait()
	rtestutils.AssertNoResource[*resources.MooseFSStatus](ctx, t, st, resources.MooseFSStatusID)
	assert.Empty(t, events.text(), "the master must not be polled right after a failover")

	rtestutils.AssertResource(ctx, t, st, resources.MooseFSStatusID, func(s *resources.MooseFSStatus, assert *assert.Assertions) {
		spec := s.TypedSpec()
		assert.True(spec.DefaultsSet)
		assert.Equal("4.57.5", spec.Version)
		assert.Equal(uint64(1), spec.Endangered)
		assert.Equal(1, spec.Sessions)
		assert.Len(spec.Metaloggers, 1)
		assert.Len(spec.Chunkservers, 2)

		if len(spec.Chunkservers) == 2 {
			assert.Equal("10.77.0.1:9422", spec.Chunkservers[0].Address)
			assert.Equal("n2", spec.Chunkservers[0].Node)
			assert.True(spec.Chunkservers[0].Connected)
			assert.False(spec.Chunkservers[1].Connected)
		}
	})

	_, err := updateMaster(ctx, st, func(m *resources.MasterStatus) { m.TypedSpec().Answering = false })
	require.NoError(t, err)
	rtestutils.AssertNoResource[*resources.MooseFSStatus](ctx, t, st, resources.MooseFSStatusID)
	assert.Contains(t, events.text(), "storage.defaults: new data gets 2 copies")
}

// answeringMaster reports two chunkservers and two sessions, one of each connected.
type answeringMaster struct{}

func (answeringMaster) Info(context.Context) (protocol.Info, error) {
	return protocol.Info{Version: 4<<16 | 57<<8 | 10}, nil
}

func (answeringMaster) Chunkservers(context.Context) ([]protocol.Chunkserver, error) {
	return []protocol.Chunkserver{
		{Address: netip.MustParseAddrPort("10.77.0.9:9422")},
		{Address: netip.MustParseAddrPort("10.77.0.1:9422"), Connected: true},
	}, nil
}

func (answeringMaster) ForgetChunkserver(context.Context, netip.AddrPort) error {
	return errors.New("no chunkserver has lost its role")
}

func (answeringMaster) Sessions(context.Context) ([]protocol.Session, error) {
	return []protocol.Session{{ID: 1, Connected: true}, {ID: 2}}, nil
}

func (answeringMaster) Metaloggers(context.Context) ([]protocol.Metalogger, error) {
	address := netip.MustParseAddr("10.77.0.1")

	// The second is a follower's feed.
	return []protocol.Metalogger{{Address: address}, {Address: address, Version: protocol.StreamVersion}}, nil
}

func (answeringMaster) Health(context.Context) (protocol.Health, error) {
	return protocol.Health{Chunks: 3, Endangered: 1}, nil
}
