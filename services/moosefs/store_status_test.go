package moosefs

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/mfs/protocol"
)

func TestStoreIsDrainedOnlyOnEvidence(t *testing.T) {
	self := netip.MustParseAddrPort("10.0.0.1:9422")
	condition := storeCondition{store: Store{Path: "/srv", Drain: resources.DrainToCluster}, usage: Usage{Available: 1 << 30}}

	for name, tc := range map[string]struct {
		change func(*chunkView)
		want   resources.StoreState
	}{
		"all copied":     {func(*chunkView) {}, resources.StoreDrained},
		"copies pending": {func(v *chunkView) { v.placement.Pending = 1 }, resources.StoreDraining},
		"mark not seen":  {func(v *chunkView) { v.placement.Chunkservers[0].MarkedChunks = 0 }, resources.StoreDraining},
		"counts in flux": {func(v *chunkView) { v.placement.Settled = false }, resources.StoreVerifying},
		"disconnected":   {func(v *chunkView) { v.placement.Chunkservers[0].Connected = false }, resources.StoreVerifying},
		"no chunkserver": {func(v *chunkView) { v.disks = nil }, resources.StoreStarting},
		"before a scan":  {func(v *chunkView) { v.disks[0].Total, v.disks[0].Chunks = 0, 0 }, resources.StoreStarting},
		"scanning":       {func(v *chunkView) { v.disks[0].Scanning = true }, resources.StoreStarting},
		"damaged":        {func(v *chunkView) { v.disks[0].Damaged = true }, resources.StoreFailed},
	} {
		view := chunkView{self: self.Addr(), disks: []protocol.Disk{{Path: "/var/lib/antler/chunks/0/", Total: 1 << 30, Chunks: 5}}}
		view.placement.Settled, view.placement.Chunkservers = true, []protocol.Chunkserver{{Address: self, Connected: true, MarkedChunks: 5}}

		tc.change(&view)
		require.Equal(t, tc.want, view.status(condition).State, name)
	}
}

// diskAnswer is a chunkserver with a fixed answer.
type diskAnswer struct {
	ChunkQueries

	disks []protocol.Disk
	err   error
}

func (a diskAnswer) Disks(context.Context) ([]protocol.Disk, error) { return a.disks, a.err }

func TestDamagedStoreRecoversOnlyOnEvidence(t *testing.T) {
	run := &chunkserverRun{ChunkserverController: &ChunkserverController{}, cfg: testConfig()}
	store := Store{Path: "/srv"}

	status := func(err error, disks ...protocol.Disk) resources.ChunkStoreStatusSpec {
		run.Queries = diskAnswer{disks: disks, err: err}

		return run.query(t.Context(), false).status(storeCondition{store: store})
	}

	failed := status(nil, protocol.Disk{Path: store.inside() + "/", Damaged: true})
	require.Equal(t, resources.StoreFailed, failed.State)
	require.Equal(t, failed, status(context.DeadlineExceeded))
	require.Equal(t, resources.StoreActive, status(nil, protocol.Disk{Path: store.inside() + "/", Total: 1}).State)
	require.Equal(t, resources.StoreStarting, status(context.DeadlineExceeded).State)
}

func TestDrainsKeepTheirFormat(t *testing.T) {
	const golden = "testdata/drains-1/drains.json"

	stored, err := NewDrains(golden).Get()
	require.NoError(t, err)
	require.Equal(t, resources.Drains{"/dev/vdb": resources.DrainToCluster, "/srv/chunks": resources.DrainToNode}, stored)

	path := filepath.Join(t.TempDir(), "drains.json")
	require.NoError(t, NewDrains(path).Update(func(d resources.Drains) error {
		maps.Copy(d, stored)

		return nil
	}))

	want, err := os.ReadFile(golden)
	require.NoError(t, err)

	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// scriptedStores blocks each check until the test sends its result.
type scriptedStores struct {
	fakeStores

	results chan error
}

func (s scriptedStores) Check(Store) (Usage, error) { return Usage{}, <-s.results }

func TestWatcherReportsStallAndTakesLostStoreBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := make(chan error)
		defer close(results)

		w := &storeWatcher{stores: scriptedStores{results: results}, configured: config.ChunkStore{Device: "/dev/vdb"}, changed: func() {}}
		go w.run(t.Context())

		results <- nil

		time.Sleep(2 * storeStallTimeout)
		require.ErrorIs(t, w.get().err, errStoreStalled)
		require.True(t, w.get().prepared())

		results <- errStoreLost

		synctest.Wait()
		require.False(t, w.get().prepared())

		results <- nil

		synctest.Wait()
		require.True(t, w.get().prepared())
		require.NoError(t, w.get().err)
	})
}
