package metadata

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/timing"
)

// Container is the name of mfsmaster's container.
const Container = "mfsmaster"

// DataPath is the master's data directory. The path is the same on the host and in the container.
const DataPath = constants.MetadataPath + "/mfs"

// masterSpec returns the spec of mfsmaster's container. Only the data path is writable: an emergency dump written
// elsewhere disappears with the container and cannot be mistaken for newer metadata later.
//
// The arguments, environment, mounts and rendered files are part of the container digest. Changing a single byte
// restarts mfsmaster on upgrade.
func masterSpec(cfg *config.Config, generation uint64) resources.ContainerSpecSpec {
	return resources.ContainerSpecSpec{
		// -a recovers from the changelogs after a crash.
		Args: []string{"/usr/sbin/mfsmaster", "-f", "-a", "-c", "/etc/mfs/mfsmaster.cfg", "start"},
		Env:  []string{"ANTLER_LEASE=" + constants.LeasePath, heapSteps},
		Files: map[string]resources.ContainerFile{
			// mfsmaster reads these both before and after it switches to the user mfs.
			"mfs/mfsmaster.cfg":   {Content: masterSettings(cfg.Cluster, DataPath) + startupSettings(), Owner: constants.MFSUser},
			"mfs/mfsexports.cfg":  {Content: Exports(cfg.Cluster), Owner: constants.MFSUser},
			"mfs/mfstopology.cfg": {World: true},
		},
		Mounts: []resources.ContainerMount{
			// The container is created before the replica is mounted.
			{Source: constants.MetadataParent, Destination: constants.MetadataParent, Slave: true},
			{Source: filepath.Dir(constants.LeasePath), Destination: filepath.Dir(constants.LeasePath), ReadOnly: true},
			{Source: constants.StandbyDir, Destination: constants.StandbyDir, Slave: true},
		},
		Capabilities: []string{"CAP_SYS_NICE"},
		// MasterController decides on restarts.
		Restart:         false,
		RestartOnChange: true,
		Generation:      generation,
		StopTimeout:     stopSeconds,
		Spare:           true,
		SpareEnv:        standbyEnv(cfg.Cluster),
		// mfsmaster is single-threaded, and every client waits for it.
		Nice: masterNice,
		// mfsmaster runs chunk maintenance 50 times a second, and polls with a 10 ms timeout.
		TimerSlack:  10 * time.Millisecond,
		OOMScoreAdj: -800,
	}
}

// stopSeconds is how long mfsmaster has to save its metadata when it stops: see timing.Timing.StopDeadline.
const stopSeconds = 10

const masterNice = -10

// heapSteps makes glibc grow mfsmaster's heap in steps of 32 MiB, so that the kernel can use huge pages. With steps of
// 128 KiB, its charts alone cause thousands of page faults while clients wait for it to start.
const heapSteps = "GLIBC_TUNABLES=glibc.malloc.top_pad=33554432"

// startupSettings replaces the 6 s for which a new master waits for chunkservers, even dead ones, with a wait for the
// number that antlerd expects: see expectChunkservers.
func startupSettings() string {
	return fmt.Sprintf("ANTLER_STARTUP_WAIT = 0\nANTLER_CHUNKSERVER_COUNT_FILE = %s\nANTLER_CHUNKSERVER_WAIT_MS = %d\n",
		constants.ChunkserverCountPath, timing.Default().ChunkserverWait.Milliseconds())
}

// CommitsChanges reports whether mfsmaster commits each change before it replies. The raft engine has no other mode.
func CommitsChanges(cluster config.Cluster) bool {
	return cluster.Storage.Durability != config.DurabilityLoseSecondsOnPowerCut || cluster.Replication() == config.ReplicationRaft
}

func masterSettings(cluster config.Cluster, data string) string {
	// Mode 2 syncs the changelog before replying to a client. Mode 0 writes it in the background, so a power cut loses
	// recently acknowledged changes.
	mode := "2"
	if !CommitsChanges(cluster) {
		mode = "0"
	}

	var b strings.Builder

	for _, line := range [][2]string{
		{"WORKING_USER", "mfs"},
		{"WORKING_GROUP", "mfs"},
		{"DATA_PATH", data},
		{"EXPORTS_FILENAME", "/etc/mfs/mfsexports.cfg"},
		{"TOPOLOGY_FILENAME", "/etc/mfs/mfstopology.cfg"},
		{"LOCK_MEMORY", "0"},
		// Keep the container's priority. The default, -19, would starve the node's own supervision.
		{"NICE_LEVEL", strconv.Itoa(masterNice)},
		// The container spec sets the OOM score.
		{"DISABLE_OOM_KILLER", "0"},
		{"CHANGELOG_SAVE_MODE", mode},
		// Keep a week of hourly changelogs, space permitting: see files.Prune.
		{"BACK_LOGS", "168"},
		{"BACK_META_KEEP_PREVIOUS", "2"},
		{"AUTH_CODE", cluster.ChunkserverSecret},
		// mfsmaster finds under-replicated chunks by a scan of all chunks, which takes at least 300 s by default. A
		// chunk has a single copy for that long if the master was killed while creating it.
		{"CHUNKS_LOOP_MIN_TIME", "60"},
	} {
		fmt.Fprintf(&b, "%s = %s\n", line[0], line[1])
	}

	return b.String()
}

// Exports renders mfsexports.cfg. A client session resumes only if the exports are unchanged, so they depend only on
// the cluster section and are identical on every node. For the same reason they name no individual nodes, which can be
// added and removed: antlerd's own mounts, which have the admin flag, are identified by their password.
func Exports(cluster config.Cluster) string {
	var b strings.Builder

	for _, from := range clientNetworks(cluster) {
		fmt.Fprintf(&b, "%s / rw,alldirs,maproot=0:0,password=%s\n", from, cluster.Password)
		fmt.Fprintf(&b, "%s / rw,alldirs,admin,maproot=0:0,password=%s\n", from, cluster.AdminPassword)
	}

	return b.String()
}

// clientNetworks returns the source addresses that may mount. They include the floating addresses, because the active
// node may use one as the source address when it connects to it.
func clientNetworks(cluster config.Cluster) []string {
	var out []string

	for _, network := range cluster.Networks {
		if network.Addr().Is4() {
			out = append(out, network.Masked().String())
		}
	}

	for _, floating := range cluster.Floating {
		if floating.Addr().Is4() {
			out = append(out, floating.Addr().String())
		}
	}

	return out
}

func inData(name string) string { return filepath.Join(DataPath, name) }
