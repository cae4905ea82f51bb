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
)

// Container is the name of mfsmaster's container.
const Container = "mfsmaster"

// DataPath is the master's data directory, under the same name on this host and
// in its container.
const DataPath = constants.MetadataPath + "/mfs"

// masterSpec is mfsmaster's container. Only its data path is writable: what it
// dumps elsewhere in distress ends with the container and can't come back as
// newer metadata.
func masterSpec(cfg *config.Config, generation uint64) resources.ContainerSpecSpec {
	return resources.ContainerSpecSpec{
		// -a restores from changelogs whatever a crash left.
		Args: []string{"/usr/sbin/mfsmaster", "-f", "-a", "-c", "/etc/mfs/mfsmaster.cfg", "start"},
		Env:  append(masterEnv(cfg.Cluster), "ANTLER_LEASE="+constants.LeasePath, heapSteps),
		Files: map[string]resources.ContainerFile{
			// Read before it becomes mfs, and after.
			"mfs/mfsmaster.cfg":   {Content: masterSettings(cfg.Cluster, DataPath), Owner: constants.MFSUser},
			"mfs/mfsexports.cfg":  {Content: Exports(cfg.Cluster), Owner: constants.MFSUser},
			"mfs/mfstopology.cfg": {World: true},
		},
		Mounts: []resources.ContainerMount{
			// The container is made before the replica is mounted.
			{Source: constants.MetadataParent, Destination: constants.MetadataParent, Slave: true},
			{Source: filepath.Dir(constants.LeasePath), Destination: filepath.Dir(constants.LeasePath), ReadOnly: true},
		},
		Capabilities: []string{"CAP_SYS_NICE"},
		// Its controller decides.
		Restart:         false,
		RestartOnChange: true,
		Generation:      generation,
		StopTimeout:     stopSeconds,
		Spare:           true,
		// Every client waits for it, and it is one thread.
		Nice: masterNice,
		// It looks after chunks 50 times a second, and polls for 10 ms.
		TimerSlack:  10 * time.Millisecond,
		OOMScoreAdj: -800,
	}
}

// stopSeconds that mfsmaster has to save its metadata; see StopDeadline in the
// table of times.
const stopSeconds = 10

const masterNice = -10

// heapSteps has glibc grow mfsmaster's heap by 32 MiB at a time, so that the kernel can give it huge pages. In steps of
// 128 KiB its charts alone are thousands of page faults, while clients wait for its start.
const heapSteps = "GLIBC_TUNABLES=glibc.malloc.top_pad=33554432"

// masterEnv loads the libraries of image/preload into mfsmaster. The one that flushes for it is left out where nothing is
// flushed, and comes last: its poll calls no other library's.
func masterEnv(cluster config.Cluster) []string {
	libraries := "LD_PRELOAD=/usr/lib/antler/tables.so:/usr/lib/antler/headstart.so:/usr/lib/antler/lease.so"

	if cluster.Storage.Durability == config.DurabilityLoseSecondsOnPowerCut {
		return []string{libraries}
	}

	return []string{libraries + ":/usr/lib/antler/groupcommit.so"}
}

func masterSettings(cluster config.Cluster, data string) string {
	// Mode 2 flushes the changelog before a client is answered; 0 does so in
	// the background, and a power cut loses what was acknowledged since.
	mode := "2"
	if cluster.Storage.Durability == config.DurabilityLoseSecondsOnPowerCut {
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
		// As its container was started; -19, the default, would starve the node's
		// own supervision.
		{"NICE_LEVEL", strconv.Itoa(masterNice)},
		// The score is set from outside.
		{"DISABLE_OOM_KILLER", "0"},
		{"CHANGELOG_SAVE_MODE", mode},
		// A week of changelogs, one an hour, for as long as there is room: see files.MakeRoom.
		{"BACK_LOGS", "168"},
		{"BACK_META_KEEP_PREVIOUS", "2"},
		{"AUTH_CODE", cluster.ChunkserverSecret},
		// What a fault left with a copy too few is found by a walk over all chunks,
		// which by default takes at least 300 s. That is how long a chunk has one copy
		// after a master was killed while it was made.
		{"CHUNKS_LOOP_MIN_TIME", "60"},
	} {
		fmt.Fprintf(&b, "%s = %s\n", line[0], line[1])
	}

	return b.String()
}

// Exports renders mfsexports.cfg. It depends on the cluster section alone, so it
// is the same on every node: a session is resumed only if it is. For the same reason
// it says nothing of single nodes, which come and go: antlerd's own mounts, which have
// the admin flag, are told by their password.
func Exports(cluster config.Cluster) string {
	var b strings.Builder

	for _, from := range clientNetworks(cluster) {
		fmt.Fprintf(&b, "%s / rw,alldirs,maproot=0:0,password=%s\n", from, cluster.Password)
		fmt.Fprintf(&b, "%s / rw,alldirs,admin,maproot=0:0,password=%s\n", from, cluster.AdminPassword)
	}

	return b.String()
}

// clientNetworks are where mounts come from. The serving node may reach its own floating
// address from that very address.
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
