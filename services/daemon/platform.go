package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"antler/api/constants"
	"antler/services/containers"
	"antler/services/node"
	"antler/services/platform/appliance"
	"antler/services/platform/appliance/journal"
	"antler/services/platform/talos"
	"antler/services/server"
	"antler/services/timing"
)

// Platform holds the differences between the host systems that antlerd runs on.
type Platform struct {
	// helper is the program that the kernel runs as DRBD's fence-peer handler.
	helper         string
	containerPaths containers.Paths
	loader         node.Loader
	// shortGracePeriod is set if the host kills antlerd soon after asking it to stop.
	shortGracePeriod bool
	timeouts         shutdownTimeouts
	// journal opens the system journal; nil if the platform has its own log.
	journal func(*zap.Logger) *journal.Journal
	// configuration replaces the node's configuration; nil if the platform manages it.
	configuration server.Configuration
	// controlsPower is set if antlerd may reboot and power off the machine.
	controlsPower bool
	// taken returns the host's use of a device that it reserves; nil if no such devices are known.
	taken func(path string) string
	// talosPartitions is set if partitions with Talos's names must not be wiped, even if taken does not know them.
	talosPartitions bool
	// bootsWithUnsetClock is set if nothing but NTP sets the clock of a board without a battery. systemd starts such a
	// board at the build time of its image.
	bootsWithUnsetClock bool
}

// shutdownTimeouts bound the consecutive steps of a host shutdown.
type shutdownTimeouts struct {
	// handOver bounds the release of the active role. With a short grace period, save is the part of it for saving the
	// metadata.
	handOver, save time.Duration
	// services bounds the exit of antlerd's own goroutines; 0 means no timeout.
	services time.Duration
	// containers bounds the stop of all containers, and container is the grace period of each. A mount that cannot
	// reach a master never exits by itself.
	containers, container time.Duration
}

// Values of antlerd's --platform flag.
const (
	Appliance = "appliance"
	Talos     = talos.Name
)

const sysModule = "/sys/module"

// NewPlatform returns the named platform. configPath is the node's configuration file.
func NewPlatform(name, configPath string) (Platform, error) {
	switch name {
	case Appliance:
		return Platform{
			helper: "/usr/bin/antler-fence", containerPaths: containers.DefaultPaths(constants.RunDir), loader: node.Modprobe{}, journal: appliance.NewJournal,
			configuration: appliance.Configuration{Path: configPath}, controlsPower: true,
			// antlerd.service allows 45 s in total.
			timeouts: shutdownTimeouts{handOver: timing.Default().SwitchoverDeadline, containers: 20 * time.Second, container: 5 * time.Second},
		}, nil
	case Talos:
		builtin, err := modulesBuiltin()
		if err != nil {
			return Platform{}, err
		}

		// An unreadable list must not keep the node from starting.
		taken, err := talos.ReadReservedDevices(talos.ReservedDevicesPath)
		if err != nil {
			fmt.Fprintln(os.Stderr, "antlerd: cannot list the devices that Talos uses; they will be recognized only by their content:", err)
		}

		loader := node.PreloadedModules{SysModule: sysModule, Builtin: builtin, OnDemand: []string{"tcp_diag", "vsock"}}

		return Platform{
			helper: talos.Helper, containerPaths: talos.Paths(), loader: loader, taken: taken.Lookup, talosPartitions: true,
			shortGracePeriod: true, bootsWithUnsetClock: true,
			timeouts: shutdownTimeouts{
				handOver: talos.HandoverTimeout, save: talos.SaveTimeout, services: talos.ExitTimeout,
				containers: talos.ContainersTimeout, container: talos.ContainerTimeout,
			},
		}, nil
	}

	return Platform{}, fmt.Errorf("unknown platform %q: use %s or %s", name, Appliance, Talos)
}

func modulesBuiltin() (string, error) {
	var name unix.Utsname

	err := unix.Uname(&name)
	if err != nil {
		return "", fmt.Errorf("get the kernel release: %w", err)
	}

	return filepath.Join("/usr/lib/modules", unix.ByteSliceToString(name.Release[:]), "modules.builtin"), nil
}
