//go:build vm

package image

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Kernel log messages that the tests below wait for.
const (
	systemdStarted = "systemd[1]:"
	// usbDiskBound is logged each time usb-storage binds a disk, and quirkApplied directly after it if flag u is set.
	usbDiskBound = "USB Mass Storage device detected"
	quirkApplied = "Quirks match for vid 46f4 pid 0001: 800000"
)

// TestInitrdRebootsRaspberryPi boots an emulated Pi 3 without a card. Like a Pi 4, it has no PSCI.
func TestInitrdRebootsRaspberryPi(t *testing.T) {
	report(t, "a Raspberry Pi reboots after a failure in the initrd")

	// With -no-reboot, QEMU exits when the board resets.
	log := bootInitrd(t, []string{"Reboot failed"}, "-M", "raspi3b", "-dtb", root+"build/image/boot/bcm2837-rpi-3-b.dtb")
	require.Contains(t, log, "antler init: no disk with partitions")
	require.NotContains(t, log, "Reboot failed")
}

// TestInitrdAppliesUSBQuirks uses QEMU's virt machine, because its Raspberry Pi has no xHCI controller.
func TestInitrdAppliesUSBQuirks(t *testing.T) {
	report(t, "the initrd of a Raspberry Pi applies node.usb.storageQuirks on the first boot")

	machine := []string{"-M", "virt", "-cpu", "cortex-a72", "-m", "1G", "-nic", "none", "-device", "qemu-xhci"}
	machine = append(machine, "-dtb", deviceTreeNamedPi(t, machine))

	boot := func(t *testing.T, disks ...string) string {
		t.Helper()

		card := []string{"-drive", "if=none,id=card,format=raw,cache=unsafe,file=" + cardWithQuirk(t)}
		log := bootInitrd(t, []string{quirkApplied, systemdStarted}, slices.Concat(machine, card, disks)...)
		require.Contains(t, log, quirkApplied)
		require.Contains(t, log, systemdStarted)

		return log
	}

	t.Run("Card", func(t *testing.T) {
		log := boot(t, "-device", "virtio-blk-pci,drive=card", "-blockdev", "null-co,node-name=ssd,read-zeroes=on", "-device", "usb-storage,drive=ssd")
		require.Equal(t, 1, strings.Count(log, usbDiskBound), "the disk must never be bound without the quirk")
	})

	t.Run("SystemOnUSB", func(t *testing.T) {
		log := boot(t, "-device", "usb-storage,drive=card")
		require.Equal(t, 2, strings.Count(log, usbDiskBound))
	})
}

// deviceTreeNamedPi returns the machine's device tree with a model name that makes init load a Raspberry Pi's modules.
func deviceTreeNamedPi(t *testing.T, machine []string) string {
	t.Helper()

	path := filepath.Join(t.TempDir(), "virt.dtb")
	run(t, "qemu-system-aarch64", slices.Concat(machine, []string{"-display", "none", "-M", "dumpdtb=" + path})...)

	tree, err := os.ReadFile(path)
	require.NoError(t, err)

	// Cut the padding after the strings block, and correct the total size in the header. QEMU doubles the size of a
	// tree that it loads, and the kernel accepts at most 2 MiB.
	size := binary.BigEndian.Uint32(tree[12:]) + binary.BigEndian.Uint32(tree[32:])
	tree = tree[:size]
	binary.BigEndian.PutUint32(tree[4:], size)

	// Both names have the same length, so all offsets stay valid.
	require.NoError(t, os.WriteFile(path, bytes.ReplaceAll(tree, []byte("linux,dummy-virt"), []byte("Raspberry Pi 4 B")), 0o600))

	return path
}

// cardWithQuirk returns a copy of the image whose configuration has a quirk for QEMU's USB disk.
func cardWithQuirk(t *testing.T) string {
	t.Helper()

	card, file := filepath.Join(t.TempDir(), "card"), filepath.Join(t.TempDir(), "antler.yaml")
	require.NoError(t, os.WriteFile(file, []byte("version: 1\nnode:\n  usb: {storageQuirks: [46f4:0001:u]}\n"), 0o600))
	run(t, "cp", "--sparse=always", "build/image/antler.img", card)
	run(t, "mcopy", "-i", card+"@@1M", file, "::")

	return card
}

// bootInitrd boots the image's kernel and returns the console output, once it contains all of until or QEMU has exited.
func bootInitrd(t *testing.T, until []string, machine ...string) string {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()

	arguments, err := os.ReadFile(root + "build/image/cmdline")
	require.NoError(t, err)

	qemu := exec.CommandContext(ctx, "qemu-system-aarch64", slices.Concat(machine, []string{
		"-display", "none", "-serial", "stdio", "-no-reboot", "-kernel", root + "build/image/vmlinuz",
		"-initrd", root + "build/image/initrd.img", "-append", strings.TrimSpace(string(arguments)) + " ignore_loglevel",
	})...)
	qemu.Stderr = os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	console, err := qemu.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, qemu.Start())

	defer func() {
		_ = qemu.Process.Kill()
		_ = qemu.Wait()
	}()

	var log strings.Builder

	for lines := bufio.NewScanner(console); len(until) > 0 && lines.Scan(); {
		log.WriteString(lines.Text() + "\n")
		until = slices.DeleteFunc(until, func(text string) bool { return strings.Contains(lines.Text(), text) })
	}

	require.NoError(t, ctx.Err(), "%s", log.String())

	return log.String()
}
