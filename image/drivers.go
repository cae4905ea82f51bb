package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"antler/image/devicetree"
	"antler/image/kernel"
)

// checkDrivers fails if a Raspberry Pi would lack a driver. A new kernel version may turn a built-in driver into a
// module, and QEMU would not reveal that, because its boards have fewer devices than real ones.
func (v variant) checkDrivers(root, release string) error {
	modules := filepath.Join(root, "usr/lib/modules", release)
	if _, err := kernel.LoadOrder(modules, v.latePi); err != nil {
		return fmt.Errorf("%w, which a Raspberry Pi needs: check whether it was replaced or pruned (packages.go), and update the list (modules.go)", err)
	}
	d, err := readDrivers(root, release, append(slices.Clone(v.earlyPi), v.early...))
	if err != nil {
		return err
	}
	var errs []error
	for _, board := range v.trees {
		data, err := os.ReadFile(filepath.Join(root, "usr/lib/linux-image-"+release, "broadcom", board+".dtb"))
		if err != nil {
			return err
		}
		tree, err := devicetree.Parse(data)
		if err != nil {
			return fmt.Errorf("%s: %w", board, err)
		}
		if err := d.checkRestart(tree); err != nil {
			errs = append(errs, fmt.Errorf("%s cannot reboot after a failure in the initrd: %w", board, err))
		}
		if err := d.checkCard(tree); err != nil {
			errs = append(errs, fmt.Errorf("%s cannot read its SD card: %w", board, err))
		}
		if err := d.checkNetwork(tree); err != nil {
			errs = append(errs, fmt.Errorf("%s has no network: %w", board, err))
		}
	}
	return errors.Join(errs...)
}

// drivers describes the drivers available to the kernel.
type drivers struct {
	vmlinuz []byte
	modules map[string][]string // by compatible string
	initrd  []string            // modules loaded before the root is mounted
	builtin map[string]bool     // modules that are built into the kernel
}

func readDrivers(root, release string, initrd []string) (drivers, error) {
	vmlinuz, err := os.ReadFile(filepath.Join(root, "boot", "vmlinuz-"+release))
	if err != nil {
		return drivers{}, err
	}
	dir := filepath.Join(root, "usr/lib/modules", release)
	modules, err := kernel.Compatible(dir)
	if err != nil {
		return drivers{}, err
	}
	builtin, err := kernel.Builtin(dir)
	if err != nil {
		return drivers{}, err
	}
	files, err := kernel.LoadOrder(dir, initrd)
	for i, file := range files {
		files[i] = kernel.ModuleName(file)
	}
	return drivers{vmlinuz: vmlinuz, modules: modules, initrd: files, builtin: builtin}, err
}

// checkRestart fails if the board cannot reboot before the root is mounted. A board restarts through its firmware
// (PSCI) or through its watchdog.
func (d drivers) checkRestart(tree devicetree.Tree) error {
	if slices.ContainsFunc(tree, compatibleWith("arm,psci-0.2", "arm,psci-1.0")) {
		return nil
	}
	watchdog := slices.IndexFunc(tree, compatibleWith("brcm,bcm2835-pm-wdt", "brcm,bcm2835-pm", "brcm,bcm2711-pm"))
	if watchdog < 0 {
		return errors.New("the device tree has neither PSCI nor a known watchdog")
	}
	// The node's own driver (drivers/mfd/bcm2835-pm.c) only creates the device to which restartModule binds, so no
	// compatible string leads to that module.
	if !d.builtin[restartModule] && !slices.Contains(d.initrd, restartModule) {
		return fmt.Errorf("%s needs the module %s: add it to the initrd modules (modules.go)", tree[watchdog].Name, restartModule)
	}
	return d.checkDependencies(tree, tree[watchdog], true)
}

// compatibleWith returns a predicate for enabled devices that have one of the compatible strings.
func compatibleWith(names ...string) func(*devicetree.Node) bool {
	return func(n *devicetree.Node) bool {
		return !n.Disabled() && slices.ContainsFunc(n.Strings("compatible"), func(name string) bool { return slices.Contains(names, name) })
	}
}

// checkCard returns an error for each device that the board's SD card slot needs and that has no driver.
func (d drivers) checkCard(tree devicetree.Tree) error {
	slot := slices.IndexFunc(tree, isCardSlot)
	if slot < 0 {
		return errors.New("the device tree has no SD card slot")
	}
	return d.checkDependencies(tree, tree[slot], true)
}

// checkNetwork is like checkCard for the Ethernet port, whose modules are loaded from the root. The dependencies of a
// built-in driver on the way to it must be in the initrd: the kernel waits for them only 10 s
// (CONFIG_DRIVER_DEFERRED_PROBE_TIMEOUT) and then probes without them, and mkfs.ext4 or e2fsck can take longer.
func (d drivers) checkNetwork(tree devicetree.Tree) error {
	port := slices.IndexFunc(tree, isNetwork)
	if port < 0 {
		return errors.New("the device tree has no Ethernet port")
	}
	if onUSB(tree[port]) {
		return nil // USB devices identify themselves
	}
	if err := d.checkDependencies(tree, tree[port], false); err != nil {
		return err
	}
	for _, device := range tree.Dependencies(tree[port]) {
		if !d.probedAtBoot(device) {
			continue
		}
		if err := d.checkDependencies(tree, device, true); err != nil {
			return fmt.Errorf("%s has a built-in driver: %w", device.Name, err)
		}
	}
	return nil
}

// probedAtBoot reports whether neither the device nor a bus above it is driven by a module.
func (d drivers) probedAtBoot(device *devicetree.Node) bool {
	for n := device; n != nil; n = n.Parent {
		if slices.ContainsFunc(n.Strings("compatible"), func(name string) bool { return len(d.modules[name]) > 0 }) {
			return false
		}
	}
	return true
}

// checkDependencies returns an error for each device without a driver among to and its dependencies. early means that
// the device is needed before the root is mounted.
func (d drivers) checkDependencies(tree devicetree.Tree, to *devicetree.Node, early bool) error {
	var errs []error
	for _, device := range tree.Dependencies(to) {
		if device.Parent != nil { // the root node has no driver
			errs = append(errs, d.checkDevice(device, early))
		}
	}
	return errors.Join(errs...)
}

// isCardSlot reports whether n is an enabled MMC slot. It excludes soldered devices such as Wi-Fi.
func isCardSlot(n *devicetree.Node) bool {
	_, soldered := n.Properties["non-removable"]
	return strings.HasPrefix(n.Name, "mmc@") && !soldered && !n.Disabled()
}

func isNetwork(n *devicetree.Node) bool {
	return strings.HasPrefix(n.Name, "ethernet@") && !n.Disabled()
}

func onUSB(n *devicetree.Node) bool {
	return slices.ContainsFunc(n.Strings("compatible"), func(name string) bool { return strings.HasPrefix(name, "usb") })
}

// checkDevice fails if no driver matches any of the device's compatible strings. A node without one is part of another
// device.
func (d drivers) checkDevice(device *devicetree.Node, early bool) error {
	names := device.Strings("compatible")
	for _, name := range names {
		modules := d.modules[name]
		if !early && len(modules) > 0 || slices.ContainsFunc(modules, func(module string) bool { return slices.Contains(d.initrd, module) }) {
			return nil
		}
		if len(modules) > 0 {
			return fmt.Errorf("%s (%s) needs the module %s: add it to the initrd modules (modules.go)", device.Name, name, strings.Join(modules, " or "))
		}
		// No index maps compatible strings to built-in drivers, but the kernel binary contains those strings.
		if bytes.Contains(d.vmlinuz, []byte(name+"\x00")) {
			return nil
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the kernel has no driver for %s (%s): use a kernel that has one (packages.lock)", device.Name, strings.Join(names, ", "))
}
