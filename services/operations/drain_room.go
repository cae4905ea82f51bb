package operations

import (
	"cmp"
	"fmt"

	"antler/api/config"
	"antler/api/reasons"
	"antler/services/mfs/protocol"
	"antler/services/operations/apierror"
)

// usableSpace returns the free bytes that can receive copies. MooseFS leaves the last percent of a disk or chunkserver
// alone, and needs room for a whole chunk.
func usableSpace(used, free uint64) uint64 {
	const chunkSize = 64 << 20

	return free - min(free, max(chunkSize, (used+free)/100))
}

// fitsOnNode reports whether the staying stores have room for the chunks of the leaving ones.
func fitsOnNode(leaving, staying []chunkStore) bool {
	var needed, room uint64

	for _, store := range leaving {
		needed += store.ChunkBytes
	}

	for _, store := range staying {
		room += usableSpace(store.ChunkBytes, store.Free)
	}

	return room > needed
}

// checkRoom returns an error unless all copies fit on the other chunkservers and the staying stores of this node.
func checkRoom(p protocol.Placement, cfg *config.Config, staying []chunkStore) error {
	const hint = "add a disk or a chunkserver, bring back those that are down, or delete data or copies; nothing was changed"

	var (
		ownUsed, ownFree uint64
		capacities       []uint64
		withRoom         int
	)

	add := func(used, free uint64) {
		if capacities = append(capacities, used+free); free > 0 {
			withRoom++
		}
	}

	for _, store := range staying {
		ownUsed, ownFree = ownUsed+store.ChunkBytes, ownFree+usableSpace(store.ChunkBytes, store.Free)
	}

	add(ownUsed, ownFree)

	for _, server := range p.Chunkservers {
		if server.Connected && server.Address.Addr() != cfg.Self().Address {
			add(server.Used, usableSpace(server.Used, server.Total-min(server.Total, server.Used)))
		}
	}

	if copies := max(p.MaxGoal, cfg.Cluster.Storage.Copies); withRoom < copies {
		return apierror.Precondition(reasons.NoRoomToDrain,
			fmt.Sprintf("each copy of a chunk needs its own chunkserver with free space: %d needed, %d would remain", copies, withRoom), hint)
	}

	// A chunkserver holds at most one copy of everything, however large it is.
	copies := uint64(cmp.Or(p.MinGoal, 1))
	oneCopy, room := requiredBytes(p)/copies, uint64(0)

	for _, capacity := range capacities {
		room += min(capacity, oneCopy)
	}

	if needed := oneCopy * copies; room < needed {
		return apierror.Precondition(reasons.NoRoomToDrain,
			fmt.Sprintf("the remaining disks lack about %d MiB for the copies on %s", (needed-room)>>20+1, cfg.Node.Name), hint)
	}

	return nil
}

// requiredBytes estimates the size of all copies, apart from those that a drain has already replaced.
func requiredBytes(p protocol.Placement) uint64 {
	var used, marked, markedChunks uint64

	for _, server := range p.Chunkservers {
		used, marked, markedChunks = used+server.Used, marked+server.MarkedUsed, markedChunks+uint64(server.MarkedChunks)
	}

	return used + marked/max(markedChunks, 1)*min(p.Pending, markedChunks)
}
