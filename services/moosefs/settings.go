package moosefs

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/volume"
)

// Names of the containers, and of their resources.
const (
	ChunkserverContainer = "mfschunkserver"
	MetaloggerContainer  = "mfsmetalogger"
	ClientMountContainer = "mfsmount"
	AdminMountContainer  = "mfsmount-admin"
)

// dataPath is every daemon's data path inside its container.
const dataPath = "/var/lib/mfs"

// setting is one line of a MooseFS configuration file.
type setting struct{ key, value string }

// lines writes MooseFS's "KEY = value" form.
func lines(settings []setting) string {
	var out strings.Builder

	for _, s := range settings {
		fmt.Fprintf(&out, "%s = %s\n", s.key, s.value)
	}

	return out.String()
}

// common are the settings of both daemons. BIND_HOST: the node that serves
// reaches the floating address from that very address unless told otherwise,
// and the master takes what comes from another address for another server.
func common(self config.Member, floating netip.Addr) []setting {
	return []setting{
		{"WORKING_USER", "mfs"},
		{"WORKING_GROUP", "mfs"},
		{"DATA_PATH", dataPath},
		{"LOCK_MEMORY", "0"},
		// -19, the default, would starve the node's own supervision.
		{"NICE_LEVEL", "0"},
		// The score is set from outside, where the privilege for it is.
		{"DISABLE_OOM_KILLER", "0"},
		{"MASTER_HOST", floating.String()},
		{"BIND_HOST", self.Address.String()},
		{"MASTER_RECONNECTION_DELAY", "1"},
	}
}

// storeReserve is left free on each chunk store: room for the file system's own
// needs. MooseFS's default of 256 MiB is a lot for a small disk.
const (
	deviceReserve = "64MiB"
	pathReserve   = "256MiB"
)

func chunkserverSpec(cfg *config.Config, stores []Store) (resources.ContainerSpecSpec, error) {
	floating, err := config.FloatingIPv4(cfg.Cluster)
	if err != nil {
		return resources.ContainerSpecSpec{}, err
	}

	self := cfg.Self()
	settings := append(common(self, floating),
		setting{"MASTER_PORT", strconv.Itoa(constants.MasterChunkserverPort)},
		setting{"AUTH_CODE", cfg.Cluster.ChunkserverSecret},
		setting{"CSSERV_LISTEN_HOST", self.Address.String()},
		setting{"CSSERV_LISTEN_PORT", strconv.Itoa(constants.ChunkserverPort)},
		setting{"HDD_CONF_FILENAME", "/etc/mfs/mfshdd.cfg"},
		// It bounds how long a chunk that nobody writes to stays in memory only;
		// see the package's documentation for what makes a write durable.
		setting{"HDD_FSYNC_BEFORE_CLOSE", "1"},
		// A disk that fails must not keep the others from being served.
		setting{"ALLOW_STARTING_WITH_INVALID_DISKS", "1"},
	)

	mounts := []resources.ContainerMount{{Source: filepath.Join(constants.StateDir, "chunkserver"), Destination: dataPath}}

	var disks strings.Builder

	for _, store := range stores {
		inside := filepath.Join(constants.StateDir, "chunks", strconv.Itoa(store.Index))
		reserve := pathReserve

		if store.Device != "" {
			reserve = deviceReserve
		}

		fmt.Fprintf(&disks, "%s -%s\n", inside, reserve)

		mounts = append(mounts, resources.ContainerMount{Source: store.Path, Destination: inside})
	}

	return resources.ContainerSpecSpec{
		Args: []string{"/usr/sbin/mfschunkserver", "-f", "-c", "/etc/mfs/mfschunkserver.cfg", "start"},
		// Its table of chunks, 128 MiB however few they are, takes memory only where it is written to: see image/preload.
		Env: []string{"LD_PRELOAD=/usr/lib/antler/tables.so"},
		Files: map[string]resources.ContainerFile{
			"mfs/mfschunkserver.cfg": {Content: lines(settings), Owner: constants.MFSUser},
			"mfs/mfshdd.cfg":         {Content: disks.String(), Owner: constants.MFSUser},
		},
		Mounts:          mounts,
		Capabilities:    []string{"CAP_SYS_NICE"},
		Restart:         true,
		RestartOnChange: true,
		// It flushes and writes its chunk database: give it time.
		StopTimeout: 20,
		OOMScoreAdj: -500,
	}, nil
}

func metaloggerSpec(cfg *config.Config, path string) (resources.ContainerSpecSpec, error) {
	floating, err := config.FloatingIPv4(cfg.Cluster)
	if err != nil {
		return resources.ContainerSpecSpec{}, err
	}

	settings := append(common(cfg.Self(), floating),
		setting{"MASTER_PORT", strconv.Itoa(constants.MasterMetaloggerPort)},
		setting{"MASTER_TIMEOUT", "10"},
		// The whole metadata every six hours, and changelogs (one an hour) for
		// twelve times as long: a download that fails a few times in a row
		// breaks no chain.
		setting{"META_DOWNLOAD_FREQ", "6"},
		setting{"BACK_LOGS", "72"},
		setting{"BACK_META_KEEP_PREVIOUS", "3"},
	)

	return resources.ContainerSpecSpec{
		Args:            []string{"/usr/sbin/mfsmetalogger", "-f", "-c", "/etc/mfs/mfsmetalogger.cfg", "start"},
		Files:           map[string]resources.ContainerFile{"mfs/mfsmetalogger.cfg": {Content: lines(settings), Owner: constants.MFSUser}},
		Mounts:          []resources.ContainerMount{{Source: path, Destination: dataPath}},
		Capabilities:    []string{"CAP_SYS_NICE"},
		Restart:         true,
		RestartOnChange: true,
		StopTimeout:     10,
		OOMScoreAdj:     -250,
	}, nil
}

// clientPatience is for how long a mount waits for a master before a program
// gets an I/O error. A day without storage is an incident that people repair;
// programs that got EIO have to be repaired one by one after it.
const clientPatience = 24 * time.Hour

// ioRetries returns mfsioretries for a patience. The pauses before a request is
// repeated are 1 ms + 0.3 s * (n-1) for n in 1..29, 121.8 s in all, then 10 s each
// (mastercomm.c; the workers of writedata.c and readdata.c count alike).
func ioRetries(patience time.Duration) int {
	total, n := time.Duration(0), 0

	for total < patience {
		n++

		if n < 30 {
			total += time.Millisecond + time.Duration(n-1)*300*time.Millisecond
		} else {
			total += 10*time.Second + time.Millisecond
		}
	}

	return n
}

// mountConfig is the file of a mount's options, below /etc.
const mountConfig = "mfs/mfsmount.cfg"

// What a mount has for data on their way to chunkservers, in MiB. mfsmount touches all of it when it
// starts, and with the kernel's huge pages that is memory taken for good. By itself it takes 256, and
// six mounts then leave a node of 2 GiB nothing to run with.
const (
	writeCache       = 64
	volumeWriteCache = 32
	// adminWriteCache is mfsmount's least: no data but copies of backups go through that mount.
	adminWriteCache = 16
)

func writeCacheOf(mib int) string { return "mfswritecachesize=" + strconv.Itoa(mib) }

func mountSpec(cfg *config.Config, path, password string) (resources.ContainerSpecSpec, error) {
	floating, err := config.FloatingIPv4(cfg.Cluster)
	if err != nil {
		return resources.ContainerSpecSpec{}, err
	}

	// mfsmount reads /etc/mfs/mfsmount.cfg by itself; one option to a line.
	options := []string{
		"mfsmaster=" + floating.String(),
		"mfsport=" + strconv.Itoa(constants.MasterClientPort),
		// A session is taken up again only from the same address.
		"mfsbind=" + cfg.Self().Address.String(),
		"mfspassword=" + password,
		"mfsioretries=" + strconv.Itoa(ioRetries(clientPatience)),
		// With that patience, what can't come back must not be waited for: these
		// two apply only while every known chunkserver is connected.
		"mfserroronlostchunk",
		"mfserroronnospace",
		// Other clients' changes show as the master tells of them.
		"mfscachemode=AUTO",
		// Always fsync on close: a program that doesn't call fsync has its data
		// on two chunkservers when close returns.
		"mfsfsyncmintime=0.0",
		"mfsrlimitnofile=65536",
		writeCacheOf(writeCache),
		"mfsallowoomkiller",
		// The mount is there at once, and whoever uses it waits for the master.
		"mfsdelayedinit",
	}

	return resources.ContainerSpecSpec{
		Args: []string{"/usr/bin/mfsmount", "-f", path},
		Files: map[string]resources.ContainerFile{
			mountConfig: {Content: strings.Join(options, "\n") + "\n"},
		},
		Mounts:       []resources.ContainerMount{{Source: path, Destination: path, Shared: true}},
		Fuse:         true,
		Capabilities: []string{"CAP_SYS_NICE"},
		Restart:      true,
		StopTimeout:  5,
		OOMScoreAdj:  -500,
	}, nil
}

// volumeMountSpec is that of a mount that shows one volume. Of an option that is
// there twice mfsmount takes the last.
func volumeMountSpec(cfg *config.Config, path string, mount resources.VolumeMountSpecSpec) (resources.ContainerSpecSpec, error) {
	spec, err := mountSpec(cfg, path, cfg.Cluster.Password)
	if err != nil {
		return spec, err
	}

	file := spec.Files[mountConfig]
	options := append([]string{"mfssubfolder=" + volume.PathOf(mount.Volume), writeCacheOf(volumeWriteCache)}, mount.Options...)
	file.Content += strings.Join(options, "\n") + "\n"
	spec.Files[mountConfig] = file

	return spec, nil
}
