package health

import (
	"fmt"

	"antler/api/constants"
)

// spaceLow is the part of free space below which MooseFS soon has nowhere to
// put a copy.
const spaceLow = 0.1

func (v View) storageProblems(list *problemList) {
	if v.ActiveNode() == "" {
		return
	}

	space := v.Space()
	ago, justNow := v.tookOver()

	switch {
	case space.Chunkservers >= space.ChunkserversExpected:
	case justNow:
		list.warn("", fmt.Sprintf("%s took over %d s ago, and %d of %d chunkservers are back so far", v.Self, int(ago.Seconds()), space.Chunkservers, space.ChunkserversExpected),
			"wait: they come back by themselves within seconds").Reason = "CHUNKSERVERS_RETURNING"
	default:
		p := list.wrong("", fmt.Sprintf("%d of %d chunkservers are connected", space.Chunkservers, space.ChunkserversExpected),
			"see which node is down, or `antlerctl logs mfschunkserver -n NODE`")
		p.Reason, p.Subject = "CHUNKSERVERS_MISSING", fmt.Sprint(space.ChunkserversExpected-space.Chunkservers)
	}

	if space.TotalBytes > 0 && float64(space.FreeBytes) < spaceLow*float64(space.TotalBytes) {
		list.warn("", fmt.Sprintf("%.0f %% of the space are free", 100*float64(space.FreeBytes)/float64(space.TotalBytes)),
			"delete what is not needed, or add a chunkserver").Reason = "SPACE_LOW"
	}

	if free := v.Reports[v.ActiveNode()].Report.Master.ReplicaFree; free > 0 && free < constants.LowReplicaFree {
		list.warn(v.ActiveNode(), fmt.Sprintf("the replica's file system has %d MiB left beside the next dump of the metadata", free>>20),
			fmt.Sprintf("see below %s what doesn't belong there; with less than %d MiB the master is stopped", constants.MetadataPath, constants.MinReplicaFree>>20)).Reason = "REPLICA_FILLING"
	}

	if v.ActiveNode() != v.Self {
		return
	}

	switch {
	case v.Address.Error != "":
		list.wrong(v.Self, "the floating address: "+v.Address.Error, "").Reason = "ADDRESS_FAILED"
	case justNow && len(v.Reports[v.Self].Report.Addresses) == 0 && len(v.Cluster.Floating) > 0:
		list.warn(v.Self, v.Self+" takes over, and the floating address is not there yet", "wait: it comes within seconds").Reason = "ADDRESS_RETURNING"
	}

	v.missingChunks(list, space.Chunkservers < space.ChunkserversExpected)

	if v.Storage.Endangered > 0 {
		list.warn("", fmt.Sprintf("%d chunks have one copy left of several", v.Storage.Endangered),
			"bring back the chunkservers that are down; MooseFS makes the copies again by itself").Reason = "CHUNKS_ENDANGERED"
	}
}

// missingChunks have no copy. With every chunkserver there it may be that nothing
// is missing: a chunk that was promised to a client when the master died, and
// that no chunkserver ever made, counts until MooseFS's scan of all files finds
// that no data was written to it (fs_test_files in its filesystem.c: 55 minutes).
func (v View) missingChunks(list *problemList, down bool) {
	if v.Storage.Missing == 0 {
		return
	}

	what := fmt.Sprintf("%d chunks have no copy", v.Storage.Missing)
	if down {
		list.wrong("", what+": the files they belong to can't be read whole", "bring back the chunkservers that are down, before anything else").Reason = "CHUNKS_AWAY"

		return
	}

	list.wrong("", what+", though all chunkservers are there",
		"if mfsmaster was killed within the last hour, these are chunks that it was changing then, which can be read again a minute or two after its start, "+
			"or had promised and nobody had written to, which go within the hour; if it was not, or they stay, a disk has lost them: bring it back").Reason = "CHUNKS_WITHOUT_COPY"
}
