package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/config"
	"antler/image/layout"
)

const (
	// cardTimeout is how long a Raspberry Pi waits for its card before it also looks for the system on USB disks.
	cardTimeout = 3 * time.Second
	// storedConfig is the node's last accepted configuration, relative to the root.
	storedConfig = "var/lib/antler/etc/config.yaml"
	// maxConfigSize limits what init reads of a configuration file.
	maxConfigSize = 1 << 20
)

// usbStorageModules bind USB disks. They are in the order for unloading.
var usbStorageModules = []string{"uas", "usb_storage"}

// diskDrivers loads the disk drivers so that node.usb.storageQuirks takes effect. usb_storage and uas read the quirks
// when they bind a disk, so they are loaded only after the configuration has been read from the system disk.
type diskDrivers struct {
	loader moduleLoader
	// dir holds the modules for all machines. piDir holds the Raspberry Pi's, and is "" on other machines.
	dir, piDir string
	wait       func(timeout time.Duration) (map[string]string, error)
	// readCard returns the quirks of the configuration file on the boot partition.
	readCard func(device string) (string, error)

	quirks  string
	cardErr error // from readCard
}

func newDiskDrivers(cmdline string, pi bool) *diskDrivers {
	d := &diskDrivers{
		loader: newModuleLoader(cmdline), dir: modulesDir, readCard: readCardQuirks,
		wait: func(timeout time.Duration) (map[string]string, error) {
			return waitForParts("/sys/class/block", timeout)
		},
	}
	if pi {
		d.piDir = piModulesDir
	}
	return d
}

// findSystem loads the drivers that the system disk needs, and returns its partitions by label.
func (d *diskDrivers) findSystem() (map[string]string, error) {
	for _, dir := range []string{d.piDir, d.dir} {
		if dir == "" {
			continue
		}
		if err := d.loader.loadDir(dir, func(name string) bool { return !isUSBStorage(name) }, nil); err != nil {
			return nil, err
		}
	}
	parts, err := d.wait(cardTimeout)
	if errors.Is(err, errNoDisk) {
		return d.findSystemWithUSB()
	}
	if err != nil {
		return nil, err
	}
	d.quirks, d.cardErr = d.readCard(parts[layout.Boot])
	if d.cardErr == nil {
		// Let the disks appear while the file systems are mounted. startUSB retries, and reports a failure.
		_ = d.loadUSBStorage()
	}
	return parts, nil
}

// findSystemWithUSB handles a system on a USB disk, which must be bound once to read the quirks. If there are any, it
// reloads the drivers while nothing is mounted yet.
func (d *diskDrivers) findSystemWithUSB() (map[string]string, error) {
	if err := d.loadUSBStorage(); err != nil {
		return nil, err
	}
	parts, err := d.wait(diskTimeout)
	if err != nil {
		return nil, err
	}
	d.quirks, d.cardErr = d.readCard(parts[layout.Boot])
	if d.quirks == "" || d.piDir == "" {
		return parts, nil
	}
	for _, name := range usbStorageModules {
		if err := d.loader.remove(name); err != nil && !errors.Is(err, unix.ENOENT) {
			fmt.Fprintf(os.Stderr, "antler init: cannot apply the USB storage quirks: unload %s: %v\n", name, err)
		}
	}
	if err := d.loadUSBStorage(); err != nil {
		return nil, err
	}
	return d.wait(diskTimeout)
}

// startUSB binds the USB disks, unless findSystem has. If the boot partition has no usable configuration, the quirks
// come from the stored one, with which the node then runs. On machines other than a Raspberry Pi, udev loads the
// drivers later and takes the quirks from a modprobe.d file below run.
func (d *diskDrivers) startUSB(stored, run string) error {
	if d.cardErr != nil {
		// "antlerd prepare" reports what is wrong with either file.
		d.quirks, _ = readQuirks(stored)
	}
	var err error
	if d.quirks != "" {
		err = writeAtomic(filepath.Join(run, "modprobe.d/antler-usb.conf"), []byte("options usb_storage quirks="+d.quirks+"\n"))
	}
	return errors.Join(err, d.loadUSBStorage())
}

func (d *diskDrivers) loadUSBStorage() error {
	if d.piDir == "" {
		return nil
	}
	defaults := map[string]string{}
	if d.quirks != "" {
		defaults["usb_storage"] = "quirks=" + d.quirks
	}
	return d.loader.loadDir(d.piDir, isUSBStorage, defaults)
}

func isUSBStorage(module string) bool { return slices.Contains(usbStorageModules, module) }

func readCardQuirks(device string) (quirks string, err error) {
	err = withBootPartition("/dev/"+device, unix.MS_RDONLY, func(dir string) (err error) {
		quirks, err = readQuirks(filepath.Join(dir, layout.ConfigFile))
		return err
	})
	return quirks, err
}

// readQuirks returns the value of usb-storage.quirks that a configuration file specifies.
func readQuirks(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxConfigSize))
	if err != nil {
		return "", err
	}
	cfg, err := config.Load(raw)
	if err != nil {
		return "", err
	}
	return cfg.Node.USB.QuirksParameter()
}
