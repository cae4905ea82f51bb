package operations

import (
	"context"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/services/health/healthtest"
	"antler/services/mfs/protocol"
)

type memoryDrains resources.Drains

func (m memoryDrains) Get() (resources.Drains, error) { return resources.Drains(m), nil }

func (m memoryDrains) Update(change func(resources.Drains) error) error {
	return change(resources.Drains(m))
}

func TestDrainNeedsRoomForEveryCopy(t *testing.T) {
	cfg := runnerOf(healthtest.RaftView(3), config.Node{}).options.Config

	for name, tc := range map[string]struct {
		totalGiB [3]uint64
		maxGoal  int
		want     string
	}{
		"room on both":       {[3]uint64{4, 4, 4}, 2, ""},
		"room on only one":   {[3]uint64{4, 2, 400}, 2, "NO_ROOM_TO_DRAIN"},
		"too little on one":  {[3]uint64{4, 3, 400}, 2, "NO_ROOM_TO_DRAIN"},
		"another is drained": {[3]uint64{4, 0, 400}, 2, "NO_ROOM_TO_DRAIN"},
		"three copies":       {[3]uint64{4, 400, 400}, 3, "NO_ROOM_TO_DRAIN"},
	} {
		p := protocol.Placement{MinGoal: 2, MaxGoal: tc.maxGoal}

		for i, member := range cfg.Cluster.Nodes {
			p.Chunkservers = append(p.Chunkservers, protocol.Chunkserver{
				Address: netip.AddrPortFrom(member.Address, 9422), Connected: true, Used: 2 << 30, Total: tc.totalGiB[i] << 30,
			})
		}

		require.Equal(t, tc.want, reasonOf(checkRoom(p, cfg, nil)), name)
	}
}

func TestRemovingStoreNeedsDrain(t *testing.T) {
	drained, failed := chunkStore{State: resources.StoreDrained, Drain: resources.DrainToNode}, chunkStore{State: resources.StoreFailed, Error: "gone"}

	for name, tc := range map[string]struct {
		store   chunkStore
		drain   resources.DrainMode
		missing uint64
		force   bool
		want    string
	}{
		"active":                {store: chunkStore{State: resources.StoreActive}, force: true, want: "NOT_DRAINED"},
		"drained":               {store: drained, drain: resources.DrainToNode},
		"just cancelled":        {store: drained, want: "NOT_HEALTHY"},
		"failed":                {store: failed},
		"failed with last copy": {store: failed, missing: 1, want: "NOT_DRAINED"},
		"failed, and given up":  {store: failed, missing: 1, force: true},
	} {
		view := healthtest.RaftView(3)
		view.Stores = map[string]chunkStore{"0": tc.store}

		runner := runnerOf(view, config.Node{Chunks: []config.ChunkStore{{Path: "/srv/a"}, {Path: "/srv/b"}}})
		runner.options.Drains = memoryDrains{"/srv/a": tc.drain}
		runner.options.Placement = func(context.Context) (protocol.Placement, error) {
			return protocol.Placement{Health: protocol.Health{Settled: true, Missing: tc.missing}}, nil
		}

		next := *runner.options.Config
		next.Node.Chunks = next.Node.Chunks[1:]
		require.Equal(t, tc.want, reasonOf(runner.CheckConfigChange(t.Context(), &next, tc.force)), name)
	}
}

func TestDrainRejectsUnclearSelection(t *testing.T) {
	runner := runnerOf(healthtest.RaftView(3), config.Node{Chunks: []config.ChunkStore{{Path: "/srv/a"}}})

	for _, request := range []*antlerv1.DrainDiskRequest{{}, {All: true, Stores: []string{"/srv/a"}}, {Stores: []string{"/srv/a", "/srv"}}} {
		_, err := runner.selectStores(request)
		require.Error(t, err, "%v", request)
	}

	selected, err := runner.selectStores(&antlerv1.DrainDiskRequest{Stores: []string{"/srv/a/"}})
	require.NoError(t, err)
	require.Equal(t, []string{"/srv/a"}, selected)
}

func TestImportedStoreKeepsItsKey(t *testing.T) {
	for state, want := range map[resources.StoreState]string{resources.StoreActive: "NOT_DRAINED", resources.StoreFailed: ""} {
		view := healthtest.RaftView(3)
		view.Stores = map[string]chunkStore{"0": {State: state}}

		runner := runnerOf(view, config.Node{Chunks: []config.ChunkStore{{Path: "/srv/a", Import: true}}})
		runner.options.Drains = memoryDrains{}

		next := *runner.options.Config
		next.Node.Chunks = []config.ChunkStore{{Path: "/srv/a"}}
		require.Equal(t, want, reasonOf(runner.CheckConfigChange(t.Context(), &next, true)), state)
	}
}
