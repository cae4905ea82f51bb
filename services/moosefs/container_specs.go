package moosefs

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/volume"
)

// Container names, which are also the IDs of the containers' resources.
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

// formatSettings renders settings in MooseFS's "KEY = value" format.
func formatSettings(settings []setting) string {
	var out strings.Builder

	for _, s := range settings {
		fmt.Fprintf(&out, "%s = %s\n", s.key, s.value)
	}

	return out.String()
}

// commonSettings returns the settings that the chunkserver and the metalogger share. BIND_HOST is needed because the
// active node would otherwise connect to the floating address from that same address, and the master treats a
// different source address as a different server.
func commonSettings(self config.Member, floating netip.Addr) []setting {
	return []setting{
		{"WORKING_USER", "mfs"},
		{"WORKING_GROUP", "mfs"},
		{"DATA_PATH", dataPath},
		{"LOCK_MEMORY", "0"},
		// The default of -19 would starve the node's own supervision.
		{"NICE_LEVEL", "0"},
		// The OOM score is set from outside the container, which lacks the privilege.
		{"DISABLE_OOM_KILLER", "0"},
		{"MASTER_HOST", floating.String()},
		{"BIND_HOST", self.Address.String()},
		{"MASTER_RECONNECTION_DELAY", "1"},
	}
}

// Space left free on each chunk store for the file system's own use. MooseFS's default of 256 MiB is a lot for a small
// disk.
const (
	deviceReserve = 64 << 20
	pathReserve   = 256 << 20
)

// reserve returns the bytes that chunks leave free on the store's file system.
func (s Store) reserve() uint64 {
	if s.Device != "" {
		return cmp.Or(s.ReplicaReserve, deviceReserve)
	}

	return cmp.Or(s.ReplicaReserve, pathReserve)
}

// inside returns the store's path in the chunkserver's container.
func (s Store) inside() string { return filepath.Join(constants.ChunksDir, strconv.Itoa(s.Index)) }

// hddLine returns the store's line in mfshdd.cfg(5). "=-SIZE" subtracts the reserve from the measured free space, whereas
// "-SIZE" would ignore all other data on the file system (hdd_refresh_usage in hddspacemgr.c).
func (s Store) hddLine() string {
	marks := map[resources.DrainMode]string{resources.DrainToNode: "<", resources.DrainToCluster: "*"}

	return fmt.Sprintf("%s%s =-%dMiB\n", marks[s.Drain], s.inside(), s.reserve()>>20)
}

func chunkserverSpec(cfg *config.Config, stores []Store) (resources.ContainerSpecSpec, error) {
	floating, err := config.FloatingIPv4(cfg.Cluster)
	if err != nil {
		return resources.ContainerSpecSpec{}, err
	}

	self := cfg.Self()
	settings := append(commonSettings(self, floating),
		setting{"MASTER_PORT", strconv.Itoa(constants.MasterChunkserverPort)},
		setting{"AUTH_CODE", cfg.Cluster.ChunkserverSecret},
		setting{"CSSERV_LISTEN_HOST", self.Address.String()},
		setting{"CSSERV_LISTEN_PORT", strconv.Itoa(constants.ChunkserverPort)},
		setting{"HDD_CONF_FILENAME", "/etc/mfs/mfshdd.cfg"},
		// This only bounds how long an idle chunk stays in the page cache alone. See the package documentation for
		// what makes a write durable.
		setting{"HDD_FSYNC_BEFORE_CLOSE", "1"},
		// One failed disk must not take the others out of service.
		setting{"ALLOW_STARTING_WITH_INVALID_DISKS", "1"},
	)

	// A store accepts no moved chunks while it has duplicates, as after an interrupted move. They are kept for a week by
	// default.
	if slices.ContainsFunc(stores, func(s Store) bool { return s.Drain == resources.DrainToNode }) {
		settings = append(settings, setting{"HDD_KEEP_DUPLICATES_HOURS", "1"})
	}

	mounts := []resources.ContainerMount{{Source: filepath.Join(constants.StateDir, "chunkserver"), Destination: dataPath}}

	var disks, identity strings.Builder

	for _, store := range stores {
		disks.WriteString(store.hddLine())
		fmt.Fprintln(&identity, store.hddLine(), store.Path, store.FileSystem)

		mounts = append(mounts, resources.ContainerMount{Source: store.Path, Destination: store.inside()})
	}

	return resources.ContainerSpecSpec{
		// The digest would miss another disk at the same path.
		Generation: uint64(crc32.ChecksumIEEE([]byte(identity.String()))),
		Args:       []string{"/usr/sbin/mfschunkserver", "-f", "-c", "/etc/mfs/mfschunkserver.cfg", "start"},
		Files: map[string]resources.ContainerFile{
			"mfs/mfschunkserver.cfg": {Content: formatSettings(settings), Owner: constants.MFSUser},
			"mfs/mfshdd.cfg":         {Content: disks.String(), Owner: constants.MFSUser},
		},
		Mounts:          mounts,
		Capabilities:    []string{"CAP_SYS_NICE"},
		Restart:         true,
		RestartOnChange: true,
		// On shutdown the chunkserver flushes its data and writes its chunk database.
		StopTimeout: 20,
		OOMScoreAdj: -500,
	}, nil
}

func metaloggerSpec(cfg *config.Config, path string) (resources.ContainerSpecSpec, error) {
	floating, err := config.FloatingIPv4(cfg.Cluster)
	if err != nil {
		return resources.ContainerSpecSpec{}, err
	}

	settings := append(commonSettings(cfg.Self(), floating),
		setting{"MASTER_PORT", strconv.Itoa(constants.MasterMetaloggerPort)},
		setting{"MASTER_TIMEOUT", "10"},
		// Download the full metadata every six hours, and keep the hourly changelogs for twelve times as long, so that
		// a few failed downloads in a row leave no gap.
		setting{"META_DOWNLOAD_FREQ", "6"},
		setting{"BACK_LOGS", "72"},
		setting{"BACK_META_KEEP_PREVIOUS", "3"},
	)

	return resources.ContainerSpecSpec{
		Args:            []string{"/usr/sbin/mfsmetalogger", "-f", "-c", "/etc/mfs/mfsmetalogger.cfg", "start"},
		Files:           map[string]resources.ContainerFile{"mfs/mfsmetalogger.cfg": {Content: formatSettings(settings), Owner: constants.MFSUser}},
		Mounts:          []resources.ContainerMount{{Source: path, Destination: dataPath}},
		Capabilities:    []string{"CAP_SYS_NICE"},
		Restart:         true,
		RestartOnChange: true,
		StopTimeout:     10,
		OOMScoreAdj:     -250,
	}, nil
}

// clientIOTimeout is how long a mount waits for a master before it returns an I/O error. An operator can fix a storage
// outage within a day, whereas applications that got EIO have to be repaired one by one afterwards.
const clientIOTimeout = 24 * time.Hour

// ioRetries returns the value of mfsioretries that gives the timeout. The delay before retry n is 1 ms + 0.3 s * (n-1)
// for n in 1..29, which adds up to 121.8 s, and 10 s after that (mastercomm.c; the workers in writedata.c and
// readdata.c count the same way).
func ioRetries(timeout time.Duration) int {
	total, n := time.Duration(0), 0

	for total < timeout {
		n++

		if n < 30 {
			total += time.Millisecond + time.Duration(n-1)*300*time.Millisecond
		} else {
			total += 10*time.Second + time.Millisecond
		}
	}

	return n
}

// mountConfig is the path of a mount's options file, relative to /etc.
const mountConfig = "mfs/mfsmount.cfg"

// Sizes of a mount's write cache, in MiB. mfsmount touches the whole cache at startup, and with transparent huge pages
// that memory stays allocated. With the default of 256, six mounts would exhaust a node with 2 GiB.
const (
	writeCache       = 64
	volumeWriteCache = 32
	// adminWriteCache is mfsmount's minimum. Only backup copies are written through the admin mount.
	adminWriteCache = 16
)

func writeCacheOption(mib int) string { return "mfswritecachesize=" + strconv.Itoa(mib) }

func mountSpec(cfg *config.Config, path, password string) (resources.ContainerSpecSpec, error) {
	floating, err := config.FloatingIPv4(cfg.Cluster)
	if err != nil {
		return resources.ContainerSpecSpec{}, err
	}

	// mfsmount reads /etc/mfs/mfsmount.cfg by default. The file has one option per line.
	options := []string{
		"mfsmaster=" + floating.String(),
		"mfsport=" + strconv.Itoa(constants.MasterClientPort),
		// A session can be resumed only from the same address.
		"mfsbind=" + cfg.Self().Address.String(),
		"mfspassword=" + password,
		"mfsioretries=" + strconv.Itoa(ioRetries(clientIOTimeout)),
		// With such a long timeout, permanent failures must return an error instead of waiting. These two options
		// apply only while every known chunkserver is connected.
		"mfserroronlostchunk",
		"mfserroronnospace",
		// Changes by other clients become visible when the master reports them.
		"mfscachemode=AUTO",
		// Always fsync on close, so that an application that does not call fsync still has its data on two
		// chunkservers when close returns.
		"mfsfsyncmintime=0.0",
		"mfsrlimitnofile=65536",
		writeCacheOption(writeCache),
		"mfsallowoomkiller",
		// Mount immediately; accesses fail with EIO until the first session.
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

// volumeMountSpec returns the container spec for the mount of a single volume. If an option occurs twice, mfsmount
// uses the last one.
func volumeMountSpec(cfg *config.Config, path string, mount resources.VolumeMountSpecSpec) (resources.ContainerSpecSpec, error) {
	spec, err := mountSpec(cfg, path, cfg.Cluster.Password)
	if err != nil {
		return spec, err
	}

	file := spec.Files[mountConfig]
	options := append([]string{"mfssubfolder=" + volume.PathOf(mount.Volume), writeCacheOption(volumeWriteCache)}, mount.Options...)
	file.Content += strings.Join(options, "\n") + "\n"
	spec.Files[mountConfig] = file

	return spec, nil
}
