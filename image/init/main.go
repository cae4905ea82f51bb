// Command init is the first program that the kernel runs from the initrd. It loads the disk modules, finds Antler's
// partitions by label, mounts the read-only root through dm-verity and the state partition on /var, and executes
// systemd.
//
// It is a Go program rather than a script because starting a shell, udev and mount(8) for four system calls costs
// seconds on a small board, and because its decisions (find.go, state.go) can be unit-tested.
//
// On failure it prints the error and exits. The kernel then panics and, with panic=5 on its command line, reboots, so
// a card that is inserted in the meantime is found. A Raspberry Pi 4 can reboot only once its first module is loaded.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/constants"
	"antler/image/layout"
	"antler/image/slots"
	"antler/image/verity"
)

const (
	newRoot = "/root"
	systemd = "/usr/lib/systemd/systemd"
	// diskTimeout is how long to wait for disks after their drivers are loaded. A USB disk behind a hub takes
	// up to 10 s.
	diskTimeout = 20 * time.Second
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == guardArgument {
		guard(trialTimeout, time.Sleep, reset)
		return
	}
	err := boot()
	fmt.Fprintln(os.Stderr, "antler init:", err)
	os.Exit(1)
}

// boot prepares the root and executes systemd. It returns only on failure.
func boot() error {
	if err := mountKernel(); err != nil {
		return err
	}
	cmdline, err := os.ReadFile("/proc/cmdline")
	if err != nil {
		return err
	}
	disks := newDiskDrivers(string(cmdline), isPi("/proc/device-tree/model"))
	parts, err := disks.findSystem()
	if err != nil {
		return err
	}
	started := slots.ParseBootInfo(string(cmdline))
	if started.Slot == "" {
		return errors.New("kernel argument " + slots.SlotArgument + " is missing: boot with the cmdline file of this image")
	}
	if started.Trial {
		if err := startGuard(); err != nil {
			return err // never run a trial without its guard
		}
	}
	if err := mountRoot("/dev/"+parts[layout.Root(started.Slot)], string(cmdline)); err != nil {
		return err
	}
	fat, state := "/dev/"+parts[layout.Boot], "/dev/"+parts[layout.State]
	if err := resetState(fat, state); err != nil {
		err = fmt.Errorf("reset the node as requested on the boot partition: %w", err)
		reportBootFailure(fat, err)
		return err
	}
	if err := growState("/sys/class/block", parts[layout.State]); err != nil {
		// Boot with a small state partition rather than not at all.
		fmt.Fprintln(os.Stderr, "antler init: cannot grow the state partition:", err)
	}
	if err := mountState(state, filepath.Join(newRoot, "var")); err != nil {
		reportBootFailure(fat, err)
		return err
	}
	if err := disks.startUSB(filepath.Join(newRoot, storedConfig), "/run"); err != nil {
		// The system disk works, and antlerd reports the disks that are missing.
		fmt.Fprintln(os.Stderr, "antler init: cannot start the USB disks:", err)
	}
	if err := seed("/run", runNodes); err != nil {
		return err
	}
	if err := configureShellTTY("/sys/class/tty/console/active", "/run"); err != nil {
		// The debug shell is not worth failing the boot for.
		fmt.Fprintln(os.Stderr, "antler init: the debug shell opens on "+shellConsole+":", err)
	}
	if err := seed(filepath.Join(newRoot, "var"), stateNodes); err != nil {
		return err
	}
	if err := pruneK3sVersions(filepath.Join(newRoot, constants.K3sDataDir, "data")); err != nil {
		fmt.Fprintln(os.Stderr, "antler init: cannot remove old k3s versions:", err)
	}
	if err := setSysctls(filepath.Join(newRoot, "etc/sysctl.d/antler.conf"), "/proc/sys"); err != nil {
		return err
	}
	// "antlerd prepare" uses these links to find antler.yaml, and upgrades use them to find the slots.
	for label, name := range map[string]string{
		layout.Boot: "boot-partition", layout.Root(layout.SlotA): "slot-a", layout.Root(layout.SlotB): "slot-b",
	} {
		if err := os.Symlink("/dev/"+parts[label], "/run/antler/"+name); err != nil {
			return err
		}
	}
	if err := setMachineID(newRoot); err != nil {
		return err
	}
	return switchRoot()
}

// mountRoot mounts the root through dm-verity, which verifies every block on read.
func mountRoot(partition, cmdline string) error {
	root, err := verity.Parse(cmdline)
	if err != nil {
		return err
	}
	device, err := openVerity(partition, root)
	if err != nil {
		return err
	}
	return mount(device, newRoot, "squashfs", unix.MS_RDONLY, "")
}

// isPi reports whether the firmware identifies the machine as a Raspberry Pi.
func isPi(model string) bool {
	text, err := os.ReadFile(model)
	return err == nil && strings.HasPrefix(string(text), "Raspberry Pi")
}

func mountKernel() error {
	return errors.Join(
		mount("devtmpfs", "/dev", "devtmpfs", unix.MS_NOSUID, "mode=0755"),
		mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""),
		mount("sysfs", "/sys", "sysfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""),
		mount("tmpfs", "/run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755,size=20%"),
		mount("tmpfs", "/tmp", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777,size=20%"),
	)
}

func mount(what, where, kind string, flags uintptr, options string) error {
	if err := unix.Mount(what, where, kind, flags, options); err != nil {
		return fmt.Errorf("mount %s (%s) on %s: %w", what, kind, where, err)
	}
	return nil
}

// switchRoot moves the mounts into the new root, makes that the root directory and executes systemd.
func switchRoot() error {
	// Free the memory that init and the modules occupy in the initramfs.
	if err := errors.Join(os.RemoveAll(modulesDir), os.RemoveAll(piModulesDir), os.Remove("/init")); err != nil {
		return err
	}
	for _, dir := range []string{"/dev", "/proc", "/sys", "/run", "/tmp"} {
		if err := mount(dir, newRoot+dir, "", unix.MS_MOVE, ""); err != nil {
			return err
		}
	}
	if err := unix.Chdir(newRoot); err != nil {
		return fmt.Errorf("enter %s: %w", newRoot, err)
	}
	if err := mount(".", "/", "", unix.MS_MOVE, ""); err != nil {
		return err
	}
	if err := unix.Chroot("."); err != nil {
		return fmt.Errorf("change root: %w", err)
	}
	return fmt.Errorf("execute %s: %w", systemd, unix.Exec(systemd, []string{systemd}, os.Environ()))
}
