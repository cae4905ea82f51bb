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

// Platform is what differs between the systems that antlerd runs on.
type Platform struct {
	// helper is what the kernel executes as DRBD's handler.
	helper string
	places containers.Places
	loader node.Loader
	// impatient: it kills who has not ended soon after it was told to.
	impatient bool
	patience  patience
	// journal is of the whole system; nil where that has a log of its own.
	journal func(*zap.Logger) *journal.Journal
	// configuration of the node, where antlerd may change it.
	configuration server.Configuration
	// taken says which devices the system keeps for itself; nil where none are known of.
	taken func(path string) string
}

// patience is how long a node that goes down waits for what it does then, one after the other.
type patience struct {
	// handOver is for what it serves, of which save is for the metadata, where the
	// system is impatient.
	handOver, save time.Duration
	// end is for what runs in antlerd itself; 0 where it is waited for.
	end time.Duration
	// containers is for all of them, of which container is what each gets to end in order: a
	// mount without a master in reach never does.
	containers, container time.Duration
}

// The platforms there are, as --platform names them.
const (
	Appliance = "appliance"
	Talos     = talos.Name
)

const sysModule = "/sys/module"

func NewPlatform(name, configPath string) (Platform, error) {
	switch name {
	case Appliance:
		return Platform{
			helper: "/usr/bin/antler-fence", places: containers.DefaultPlaces(constants.RunDir), loader: node.Modprobe{}, journal: appliance.NewJournal,
			configuration: appliance.Configuration{Path: configPath},
			// systemd gives it 45 s: antlerd.service.
			patience: patience{handOver: timing.Default().SwitchoverDeadline, containers: 20 * time.Second, container: 5 * time.Second},
		}, nil
	case Talos:
		builtin, err := modulesBuiltin()
		if err != nil {
			return Platform{}, err
		}

		// A list that can't be read keeps no node from starting.
		taken, err := talos.ReadTaken(talos.TakenPath)
		if err != nil {
			fmt.Fprintln(os.Stderr, "antlerd: a device of Talos's is refused only by what is on it:", err)
		}

		loader := node.Resident{SysModule: sysModule, Builtin: builtin, OnDemand: []string{"tcp_diag", "vsock"}}

		return Platform{
			helper: talos.Helper, places: talos.Places(), loader: loader, taken: taken.By, impatient: true,
			patience: patience{
				handOver: talos.HandOverTime, save: talos.SaveTime, end: talos.EndTime,
				containers: talos.ContainersTime, container: talos.ContainerTime,
			},
		}, nil
	}

	return Platform{}, fmt.Errorf("platform %q is not known: use %s or %s", name, Appliance, Talos)
}

func modulesBuiltin() (string, error) {
	var name unix.Utsname

	err := unix.Uname(&name)
	if err != nil {
		return "", fmt.Errorf("ask for the kernel's release: %w", err)
	}

	return filepath.Join("/usr/lib/modules", unix.ByteSliceToString(name.Release[:]), "modules.builtin"), nil
}
