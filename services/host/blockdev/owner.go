package blockdev

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// sectorSize is the unit of the sizes in sysfs, whatever the device's own sector size.
const sectorSize = 512

// isTalosRawVolume reports whether a sysfs uevent file describes a Talos raw volume, the only part of a system disk
// that is meant for Antler.
func isTalosRawVolume(uevent string) bool { return strings.Contains(uevent, "\nPARTNAME=r-") }

// talosPartitionName returns the partition name in a sysfs uevent file if Talos gives that name to a system, user or
// swap volume, and "" otherwise. The names are from pkg/machinery/constants in Talos.
func talosPartitionName(uevent string) string {
	_, name, _ := strings.Cut(uevent, "\nPARTNAME=")
	name, _, _ = strings.Cut(name, "\n")

	// Since Talos 1.14, the last four can be partitions.
	system := []string{"EFI", "BIOS", "BOOT", "META", "STATE", "EPHEMERAL", "IMAGECACHE", "ETCD", "CRI", "KUBELET", "LOG"}
	if slices.Contains(system, name) ||
		strings.HasPrefix(name, "u-") || strings.HasPrefix(name, "s-") {
		return name
	}

	return ""
}

// kernelName returns the name in sysfs of the device at path. It does not open the path: opening a character device
// such as the watchdog has effects.
func (d Disks) kernelName(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}

	var stat unix.Stat_t

	err = unix.Stat(resolved, &stat)
	if err != nil {
		return "", err
	}

	name := filepath.Base(resolved)
	if stat.Mode&unix.S_IFMT != unix.S_IFBLK || resolved != "/dev/"+name || d.attribute(name, "dev") != deviceNumber(stat.Rdev) {
		return "", ErrNotBlockDevice
	}

	return name, nil
}

func deviceNumber(dev uint64) string { return fmt.Sprintf("%d:%d", unix.Major(dev), unix.Minor(dev)) }

// attribute returns a device's sysfs attribute, or "" if it has none of that name.
func (d Disks) attribute(name, attribute string) string {
	content, _ := os.ReadFile(filepath.Join(d.Class, name, attribute))

	return strings.TrimSpace(string(content))
}

func (d Disks) size(name string) int64 {
	sectors, _ := strconv.ParseInt(d.attribute(name, "size"), 10, 64)

	return sectors * sectorSize
}

func (d Disks) partitions(name string) []string {
	paths, _ := filepath.Glob(filepath.Join(d.Class, name, "*", "partition"))
	for i, path := range paths {
		paths[i] = "/dev/" + filepath.Base(filepath.Dir(path))
	}

	return paths
}

// owner describes a use of the device that an exclusive open does not detect, or returns "". paths are the device and
// its partitions, and users is the result of openDevices.
func (d Disks) owner(name string, paths []string, users map[string]string) string {
	// An open DRBD device blocks a demotion, and DRBD 9 may promote a device that is opened for writing.
	if strings.HasPrefix(name, "drbd") {
		return "is a DRBD device"
	}

	if d.Taken != nil {
		if by := d.Taken(paths[0]); by != "" {
			return by
		}
	}

	// The boot partition and the inactive slot are not mounted, but the node needs them.
	if d.onSystemDisk(name) && !isTalosRawVolume(d.attribute(name, "uevent")) {
		return "is on the system disk"
	}

	for _, path := range paths {
		if label := talosPartitionName(d.attribute(filepath.Base(path), "uevent")); d.Talos && label != "" {
			return fmt.Sprintf("is reserved for Talos (%s is named %q)", path, label)
		}
	}

	// The user of a whole disk has access to each of its partitions.
	if d.attribute(name, "partition") != "" {
		paths = append(slices.Clone(paths), "/dev/"+filepath.Base(wholeDisk(filepath.Join(d.Class, name))))
	}

	for _, path := range paths {
		if user := users[path]; user != "" {
			return fmt.Sprintf("is in use (%s has %s open)", user, path)
		}
	}

	return ""
}

func (d Disks) onSystemDisk(name string) bool {
	own := wholeDisk(filepath.Join(d.Class, name))

	return slices.ContainsFunc(d.System, func(dir string) bool {
		var stat unix.Stat_t

		return unix.Stat(dir, &stat) == nil && slices.Contains(disksBelow("/sys/dev/block/"+deviceNumber(stat.Dev)), own)
	})
}

// wholeDisk returns the sysfs directory of the disk that is or contains the device, or "" if there is no such device.
func wholeDisk(device string) string {
	dir, err := filepath.EvalSymlinks(device)
	if err != nil {
		return ""
	}

	_, err = os.Stat(filepath.Join(dir, "partition"))
	if err == nil {
		return filepath.Dir(dir)
	}

	return dir
}

// disksBelow returns the sysfs directories of the disks that store a device's data, through dm-verity or encryption.
func disksBelow(device string) []string {
	disk := wholeDisk(device)
	if disk == "" {
		return nil
	}

	disks := []string{disk}
	lower, _ := filepath.Glob(filepath.Join(disk, "slaves", "*"))

	for _, device := range lower {
		disks = append(disks, disksBelow(device)...)
	}

	return disks
}

// openDevices maps the path of each device that another process or a loop device has open to that user. Such users
// need not claim the device. It reads only links, because a stat of a file in a FUSE mount can hang.
func openDevices() map[string]string {
	users := map[string]string{}
	self := strconv.Itoa(os.Getpid())
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*")

	for _, descriptor := range descriptors {
		pid := strings.Split(descriptor, "/")[2]

		target, err := os.Readlink(descriptor)
		if err == nil && pid != self && strings.HasPrefix(target, "/dev/") {
			users[target] = "process " + pid
		}
	}

	loops, _ := filepath.Glob("/sys/block/*/loop/backing_file")
	for _, loop := range loops {
		backing, err := os.ReadFile(loop)
		if err == nil {
			users[strings.TrimSpace(string(backing))] = strings.Split(loop, "/")[3]
		}
	}

	return users
}
