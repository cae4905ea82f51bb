package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"antler/image/slots"
	"antler/image/verity"
)

// Record describes the node's last upgrade. It persists across the reboot.
type Record struct {
	// Slot is the slot that was written.
	Slot string `json:"slot"`
	// Outcome is the result of the trial boot, or "" if none has been recorded.
	Outcome string `json:"outcome,omitempty"`
}

// ReadRecord reads the record at path. It returns nil if the node has never been upgraded.
func ReadRecord(path string) (*Record, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	if err != nil {
		return nil, err
	}

	record := &Record{}

	return record, json.Unmarshal(data, record)
}

// Write atomically replaces the record at path.
func (r Record) Write(path string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}

	f, err := os.CreateTemp(filepath.Dir(path), ".upgrade-*")
	if err != nil {
		return err
	}
	defer f.Close()

	_, err = f.Write(data)

	err = errors.Join(err, f.Sync())
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}

	return os.Rename(f.Name(), path)
}

// describe returns the outcome of the upgrade, given the current boot and the boot loader's state.
func (r *Record) describe(boot slots.BootInfo, state slots.State) string {
	switch {
	case r == nil:
		return ""
	case r.Outcome != "":
		return r.Outcome
	case boot.Trial:
		return ""
	case state.Try == r.Slot:
		return fmt.Sprintf("slot %s is written; the next boot is its trial boot", r.Slot)
	case state.Slot == r.Slot:
		return fmt.Sprintf("slot %s was committed", r.Slot)
	default:
		return fmt.Sprintf("the trial boot of slot %s failed without recording a reason (kernel panic or power loss); check the node's console", r.Slot)
	}
}

// Info is a node's boot and upgrade state.
type Info struct {
	Started slots.BootInfo
	State   slots.State
	// Root is the kernel argument that identifies the root file system.
	Root string
	// BootID changes with every boot.
	BootID string
	// Unmet is the health condition that a trial boot is waiting for.
	Missing string
	// LastUpgrade is the outcome of the last upgrade.
	Last string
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

	missing, _ := os.ReadFile(paths.Unmet)

	info = Info{Started: boot, Root: paths.root(), BootID: strings.TrimSpace(string(id)), Missing: string(missing), NotUpgradable: notUpgradable(boot)}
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

	info.Last = record.describe(boot, info.State)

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
