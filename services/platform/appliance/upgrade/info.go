package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"antler/image/slots"
	"antler/image/verity"
)

// Info is a node's boot and upgrade state.
type Info struct {
	Boot  slots.BootInfo
	State slots.State
	// Root is the kernel argument that identifies the root file system.
	Root string
	// BootID changes with every boot.
	BootID string
	// Unmet is the health condition that a trial boot is waiting for.
	Unmet string
	// LastUpgrade is the outcome of the last upgrade.
	LastUpgrade string
	// NotUpgradable is the reason why the node cannot be upgraded in place, or "".
	NotUpgradable string
}

// Paths locates the files that hold the boot and upgrade state.
type Paths struct {
	// Cmdline and BootID are provided by the kernel.
	Cmdline, BootID string
	// Record is persistent. Unmet, which holds a trial boot's unmet health condition, is volatile.
	Record, Unmet string
}

// HostPaths returns the paths on the appliance.
func HostPaths(run, state string) Paths {
	return Paths{
		Cmdline: "/proc/cmdline", BootID: "/proc/sys/kernel/random/boot_id",
		Record: filepath.Join(state, "upgrade.json"), Unmet: filepath.Join(run, "trial-missing"),
	}
}

// BootInfo parses the kernel command line of the current boot.
func (p Paths) BootInfo() (slots.BootInfo, error) {
	cmdline, err := os.ReadFile(p.Cmdline)

	return slots.ParseBootInfo(string(cmdline)), err
}

// root returns the kernel argument that identifies the root file system, or "" if there is none.
func (p Paths) root() string {
	cmdline, err := os.ReadFile(p.Cmdline)
	if err != nil {
		return ""
	}

	root, err := verity.Parse(string(cmdline))
	if err != nil {
		return ""
	}

	return root.Argument()
}

// inspect returns the node's boot and upgrade state.
func inspect(device BootDevice, paths Paths) (Info, error) {
	var info Info

	boot, err := paths.BootInfo()
	if err != nil {
		return info, err
	}

	id, err := os.ReadFile(paths.BootID)
	if err != nil {
		return info, err
	}

	unmet, _ := os.ReadFile(paths.Unmet)

	info = Info{Boot: boot, Root: paths.root(), BootID: strings.TrimSpace(string(id)), Unmet: string(unmet), NotUpgradable: notUpgradable(boot)}
	if info.NotUpgradable != "" {
		return info, nil
	}

	info.State, err = ReadState(device)
	if err != nil {
		return info, err
	}

	record, err := ReadRecord(paths.Record)
	if err != nil {
		return info, fmt.Errorf("read the record of the last upgrade: %w", err)
	}

	info.LastUpgrade = record.describe(boot, info.State)

	return info, nil
}

func notUpgradable(boot slots.BootInfo) string {
	switch {
	case boot.Slot == "":
		return "this node did not boot from an A/B slot and cannot be upgraded in place: reflash its boot device with `antlerctl flash`"
	case !boot.Loader:
		return "this node was not started by the boot loader on its boot device, which is required to boot the other slot"
	default:
		return ""
	}
}
