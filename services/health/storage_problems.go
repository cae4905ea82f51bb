package health

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/api/reasons"
	"antler/api/resources"
)

// lowSpaceRatio is the fraction of free space below which MooseFS soon cannot place a copy.
const lowSpaceRatio = 0.1

// takeoverGracePeriod is the time after a takeover for chunkservers to reconnect and for the floating address to be
// announced. It is twice a chunkserver's retry interval of 5 s (MASTER_RECONNECTION_DELAY), plus a margin.
const takeoverGracePeriod = 12 * time.Second

// justTookOver reports whether the local master is active and still within takeoverGracePeriod.
func (v View) justTookOver() bool {
	age := v.Now.Sub(v.ActiveSince)

	return v.IsActive(v.Self) && !v.ActiveSince.IsZero() && age >= 0 && age < takeoverGracePeriod
}

// drainProblems adds a warning for each store of this node that is being drained.
func (v View) drainProblems(list *problemList) {
	for _, id := range slices.Sorted(maps.Keys(v.Stores)) {
		store := v.Stores[id]
		if store.Drain == "" || store.State == resources.StoreFailed {
			continue
		}

		command := fmt.Sprintf("antlerctl disk drain -n %s %s", v.Self, store.Configured)
		state, advice := "being drained", "`"+command+"` shows the progress"

		if store.State == resources.StoreDrained {
			state, advice = "drained", "remove it from the cluster file, or use it again with `"+command+" --cancel`"
		}

		problem := list.addError(reasons.DiskDraining, v.Self, fmt.Sprintf("chunk store %s on %s is %s", store.Configured, v.Self, state), advice)
		problem.Severity, problem.Subject = antlerv1.Problem_SEVERITY_WARNING, store.Configured
	}
}

// storageProblems adds this node's drains, and the problems that only an active master reveals.
func (v View) storageProblems(list *problemList) {
	v.drainProblems(list)

	active := v.ActiveNode()
	if active == "" {
		return
	}

	space := v.Space()
	unexplained := v.chunkserversUnexplained(space)
	// Until the chunkservers have reconnected, the master counts neither their space nor their chunks.
	reconnecting := unexplained && v.justTookOver()

	switch {
	case reconnecting:
		list.addWarning(reasons.ChunkserversReturning, "",
			fmt.Sprintf("%s took over %d s ago; %d of %d chunkservers have reconnected",
				v.Self, int(v.Now.Sub(v.ActiveSince).Seconds()), space.Chunkservers, space.ChunkserversExpected),
			"wait: running chunkservers reconnect within seconds")
	case unexplained:
		*list = append(*list, chunkserversMissingProblem(space))
	}

	if !reconnecting && space.TotalBytes > 0 && float64(space.FreeBytes) < lowSpaceRatio*float64(space.TotalBytes) {
		list.addWarning(reasons.SpaceLow, "", fmt.Sprintf("only %.0f %% of the storage is free", 100*float64(space.FreeBytes)/float64(space.TotalBytes)),
			"delete data, or add a chunkserver")
	}

	if free := v.Reports[active].Report.Master.ReplicaFree; free > 0 && free < constants.LowReplicaFree {
		list.addWarning(reasons.ReplicaFilling, active, fmt.Sprintf("the metadata file system has %d MiB free beyond the next metadata dump", free>>20),
			fmt.Sprintf("remove stray files from %s; below %d MiB the master is stopped", constants.MetadataPath, constants.MinReplicaFree>>20))
	}

	if active != v.Self {
		return
	}

	v.addressProblem(list)

	if !reconnecting {
		v.chunkProblems(list, space)
	}
}

// chunkserversUnexplained reports whether a chunkserver is disconnected although its node is reachable and its process
// runs. Any other disconnected chunkserver is the consequence of a node or service problem.
func (v View) chunkserversUnexplained(space *antlerv1.Space) bool {
	if space.Chunkservers >= space.ChunkserversExpected {
		return false
	}

	running, connections := runningChunkservers(v.nodeStatuses()), v.ChunkserverConnections()

	// The count alone can mislead: a chunkserver stays connected while its node's antlerd is down.
	return int(space.Chunkservers) < len(running) || slices.ContainsFunc(running, func(node string) bool {
		connected, known := connections[node]

		return known && !connected
	})
}

// runningChunkservers returns the reachable chunkserver nodes that do not report that service as down.
func runningChunkservers(nodes []*antlerv1.NodeStatus) []string {
	var running []string

	for _, node := range nodes {
		if node.Alive && slices.Contains(node.Roles, string(config.RoleChunkserver)) && !slices.Contains(node.ServicesDown, chunkserverService) {
			running = append(running, node.Name)
		}
	}

	return running
}

func chunkserversMissingProblem(space *antlerv1.Space) *antlerv1.Problem {
	problem := newError(reasons.ChunkserversMissing, "", fmt.Sprintf("%d of %d chunkservers are connected", space.Chunkservers, space.ChunkserversExpected),
		"one without a usable disk does not count (`antlerctl disk list`); "+
			"`antlerctl get moosefs` on the active node lists them; check the others with `antlerctl logs mfschunkserver -n NODE`")
	problem.Subject = strconv.Itoa(int(space.ChunkserversExpected - space.Chunkservers))

	return problem
}

// addressProblem adds the active node's own problem with the floating address.
func (v View) addressProblem(list *problemList) {
	switch {
	case v.Address.Error != "":
		list.addError(reasons.AddressFailed, v.Self, fmt.Sprintf("floating address on %s: %s", v.Self, v.Address.Error), "")
	case v.justTookOver() && len(v.Reports[v.Self].Report.Addresses) == 0 && len(v.Cluster.Floating) > 0:
		list.addWarning(reasons.AddressReturning, v.Self, v.Self+" has taken over but has not added the floating address yet",
			"wait: it is added within seconds")
	}
}

// chunkProblems adds the problems of chunks with too few copies.
//
// With all chunkservers connected, a chunk without a copy need not be lost data. A chunk that was allocated to a client
// when the master died, and that no chunkserver ever created, counts as missing until MooseFS's file scan finds that it was
// never written (fs_test_files in filesystem.c: 55 minutes).
func (v View) chunkProblems(list *problemList, space *antlerv1.Space) {
	missing, endangered := v.Storage.Missing, v.Storage.Endangered

	if space.Chunkservers < space.ChunkserversExpected {
		// Endangered chunks are the normal result of a disconnected chunkserver. Unreadable files are not.
		if missing > 0 {
			list.addError(reasons.ChunksAway, "", countChunks(missing)+" no available copy: some files cannot be read completely",
				"bring back the disconnected chunkservers first")
		}

		return
	}

	if missing > 0 {
		list.addError(reasons.ChunksWithoutCopy, "", countChunks(missing)+" no copy although all chunkservers are connected",
			"if mfsmaster was killed within the last hour, wait: chunks that it was modifying are readable again a minute or two after its start, "+
				"and chunks that it had allocated but no client had written disappear within the hour; otherwise a disk has lost them: bring it back")
	}

	if endangered > 0 {
		advice := "wait: all chunkservers are connected, and MooseFS re-replicates automatically"
		if space.ChunkserversExpected == 1 {
			advice = "add a chunkserver: each copy needs its own"
		}

		list.addWarning(reasons.ChunksEndangered, "", countChunks(endangered)+" only one of several copies", advice)
	}
}

// countChunks returns "1 chunk has" or "n chunks have".
func countChunks(n uint64) string {
	if n == 1 {
		return "1 chunk has"
	}

	return fmt.Sprintf("%d chunks have", n)
}
