package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"antler/api/config"
)

// disk is one drive of a machine.
type disk struct {
	file, serial, cache string
	// name is the serial number that the guest sees, if it differs from serial.
	name     string
	readOnly bool
	// device is the QEMU device type. The default is virtio.
	device string
	// cached gives the disk a volatile write cache.
	cached bool
}

// QEMU device types of disks. virtio does not support FUA (write-through) requests. QEMU's NVMe advertises FUA but
// ignores it, which does not matter unless a power cut loses the cache.
const (
	virtio = "virtio-blk-pci"
	nvme   = "nvme"
	scsi   = "scsi-hd,bus=scsi.0,dpofua=on"
)

// Sizes of a machine. Each has one virtual processor: two of three guests are mostly idle, so that is faster on a host
// with two processors than two each.
const (
	memoryMiB = 1536
	// The image's state partition grows to the disk on the first boot.
	systemSize = 3 << 30
	// ReplicaSize is the default size of a replica disk in bytes. It is the minimum that Antler accepts, because every
	// reconnect triggers an online verify of the whole disk, and a switchover waits for that.
	ReplicaSize   = config.MinReplicaSize
	chunkDiskSize = 4 << 30
	// bootOffset is the start of the image's FAT partition: see image/disk.go.
	bootOffset = 1 << 20
)

// flash writes the image with `antlerctl flash`, as an operator does, if antlerctl is set.
func (m *emulated) flash(ctx context.Context, configFile, antlerctl string, withReplica bool) error {
	system := m.system()
	commands := [][]string{
		{"cp", "--sparse=always", "--reflink=auto", m.image.Disk, system},
		{"truncate", "-s", strconv.Itoa(systemSize), system},
		{"mcopy", "-o", "-i", bootPartition(system), configFile, "::antler.yaml"},
	}

	if antlerctl != "" {
		commands = [][]string{{antlerctl, "flash", m.image.Disk, system, "--node-config", configFile, "--size", strconv.Itoa(systemSize)}}
	}

	if m.image.talos {
		commands = nil

		err := m.flashTalos(ctx, configFile)
		if err != nil {
			return err
		}
	}

	for _, command := range commands {
		output, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("flash %s: %s: %w: %s", m.Name, command[0], err, output)
		}
	}

	return m.addDataDisks(withReplica)
}

// addDataDisks sets the machine's disks, and makes all but the system disk blank.
func (m *Machine) addDataDisks(withReplica bool) error {
	// With cache=unsafe, QEMU does not pass flushes on to the host's disk. A power cut in the lab loses the guest's
	// memory and keeps every write that reached the virtual disk, flushed or not, so a flush would prove nothing and
	// only cost time. See Options.Caches.
	m.disks = []disk{
		{file: m.system(), serial: "system", cache: "unsafe"},
		{file: filepath.Join(m.Dir, "chunks.img"), serial: "chunks", cache: "unsafe"},
	}
	sizes := map[string]int64{"chunks.img": chunkDiskSize}

	if withReplica {
		m.disks = append(m.disks, m.replicaDisk())
		sizes["replica.img"] = m.replica
	}

	for _, serial := range m.spares {
		m.disks = append(m.disks, disk{file: filepath.Join(m.Dir, serial+".img"), serial: serial, cache: "unsafe"})
		sizes[serial+".img"] = chunkDiskSize
	}

	for name, size := range sizes {
		err := blank(filepath.Join(m.Dir, name), size)
		if err != nil {
			return fmt.Errorf("create a disk of %s: %w", m.Name, err)
		}
	}

	return nil
}

func (m *Machine) replicaDisk() disk {
	d := disk{file: filepath.Join(m.Dir, "replica.img"), serial: "replica", cache: "unsafe", device: nvme, cached: m.caches}
	if m.caches {
		d.cache, d.device = "writeback", scsi
	}

	if m.image.talos {
		d.device = virtio
	}

	return d
}

func (m *Machine) system() string { return filepath.Join(m.Dir, "system.img") }

// bootPartition is the mtools name of the boot partition in a disk image.
func bootPartition(disk string) string { return fmt.Sprintf("%s@@%d", disk, bootOffset) }

// ReadBoot returns a file from the machine's boot partition, as if its card were read on another computer.
func (m *Machine) ReadBoot(ctx context.Context, name string) (string, error) {
	return readBoot(ctx, m.system(), name)
}

// WriteBoot writes a file to the boot partition of a machine that is powered off.
func (m *Machine) WriteBoot(ctx context.Context, name, content string) error {
	return writeBoot(ctx, m.system(), name, content)
}

func readBoot(ctx context.Context, disk, name string) (string, error) {
	output, err := exec.CommandContext(ctx, "mtype", "-i", bootPartition(disk), "::"+name).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("read %s from %s: %w: %s", name, disk, err, output)
	}

	return string(output), nil
}

func writeBoot(ctx context.Context, disk, name, content string) error {
	cmd := exec.CommandContext(ctx, "mcopy", "-o", "-i", bootPartition(disk), "-", "::"+name)
	cmd.Stdin = strings.NewReader(content)

	output, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("write %s to %s: %w: %s", name, disk, err, output)
	}

	return nil
}

func blank(path string, size int64) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()

	return file.Truncate(size)
}
