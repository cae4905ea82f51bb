package moosefs

import (
	"context"
	"net/netip"
	"slices"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/mfs/protocol"
)

// ChunkQueries asks MooseFS where the chunks are. NodeQueries implements it.
type ChunkQueries interface {
	// Disks asks this node's chunkserver.
	Disks(ctx context.Context) ([]protocol.Disk, error)
	// Placement asks the active master.
	Placement(ctx context.Context) (protocol.Placement, error)
}

// NodeQueries implements ChunkQueries over the network.
type NodeQueries struct{ Config *config.Config }

// Disks implements ChunkQueries.
func (q NodeQueries) Disks(ctx context.Context) ([]protocol.Disk, error) {
	return protocol.Disks(ctx, netip.AddrPortFrom(q.Config.Self().Address, constants.ChunkserverPort).String())
}

// Placement implements ChunkQueries.
func (q NodeQueries) Placement(ctx context.Context) (protocol.Placement, error) {
	address, err := config.MasterAddress(q.Config.Cluster)
	if err != nil {
		return protocol.Placement{}, err
	}

	master, done := Client{Address: address}.Persistent()
	defer done()

	return master.Placement(ctx)
}

// chunkView holds the answers to ChunkQueries. Without an answer, it has only the disks known to be damaged.
type chunkView struct {
	self      netip.Addr
	disks     []protocol.Disk
	placement protocol.Placement
}

// status combines the condition of a store with what MooseFS reports of it.
func (v chunkView) status(c storeCondition) resources.ChunkStoreStatusSpec {
	s := resources.ChunkStoreStatusSpec{State: resources.StoreStarting, Ready: c.prepared() && c.err == nil, Path: c.store.Path}
	if c.err != nil {
		s.Error = c.err.Error()
	}

	if !c.prepared() {
		if c.err != nil {
			s.State = resources.StoreFailed
		}

		return s
	}

	s.Size, s.Used, s.Reserve = c.usage.Size, c.usage.Used, c.store.reserve()
	s.Free = c.usage.Available - min(c.usage.Available, s.Reserve)

	i := slices.IndexFunc(v.disks, func(d protocol.Disk) bool { return d.Path == c.store.inside()+"/" })
	if i < 0 {
		return s
	}

	disk := v.disks[i]
	s.Chunks, s.ChunkBytes, s.LastError = uint64(disk.Chunks), min(disk.Used, s.Used), disk.LastError

	switch {
	case disk.Damaged:
		s.State, s.Ready = resources.StoreFailed, false
		s.Error = "the chunkserver has stopped using the disk after errors (see `antlerctl logs mfschunkserver`): " +
			"replace it; to try it again, reconnect it or reboot the node"
	case disk.Scanning || disk.Total == 0 && s.Free > 0: // the latter until the scan begins
	case c.store.Drain == "":
		s.State = resources.StoreActive
	default:
		s.State, s.Remaining = v.drainState(c.store.Drain, s.Chunks)
	}

	return s
}

// drainState returns the state of a store that is being drained, and the number of its chunks that are still needed.
func (v chunkView) drainState(mode resources.DrainMode, chunks uint64) (resources.StoreState, uint64) {
	server, connected := v.placement.Connected(v.self)
	if !connected || !v.placement.Settled {
		return resources.StoreVerifying, 0
	}

	// Copied chunks stay on the disk, so only the master knows which are needed.
	if mode == resources.DrainToCluster && server.MarkedChunks > 0 {
		chunks = min(chunks, v.placement.Pending)
	}

	if chunks > 0 {
		return resources.StoreDraining, chunks
	}

	return resources.StoreDrained, 0
}
