package hardware

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// sectorSize is the unit of a block device's size in sysfs, whatever the device's own sector size.
const sectorSize = 512

// port is a physical network interface.
type port struct{ name, mac, state string }

func (p port) String() string { return fmt.Sprintf("%s  MAC %s  link %s", p.name, p.mac, p.state) }

// ports returns the interfaces that have a device behind them, which excludes those of pods.
func (m Machine) ports() []port {
	const dir = "sys/class/net"

	var ports []port

	for _, name := range m.names(dir) {
		if _, err := os.Stat(filepath.Join(m.Root, dir, name, "device")); err == nil {
			ports = append(ports, port{name, m.attribute(dir, name, "address"), m.attribute(dir, name, "operstate")})
		}
	}

	return ports
}

// disks returns a line for each disk and partition, and below it one for each of its stable paths.
func (m Machine) disks() []string {
	const dir, byID = "sys/class/block", "dev/disk/by-id"

	paths := map[string][]string{}

	for _, link := range m.names(byID) {
		if target, err := os.Readlink(filepath.Join(m.Root, byID, link)); err == nil {
			paths[filepath.Base(target)] = append(paths[filepath.Base(target)], "  /"+byID+"/"+link)
		}
	}

	var lines []string

	for _, name := range m.names(dir) {
		virtual := slices.ContainsFunc([]string{"loop", "ram", "zram", "dm-", "drbd"}, func(prefix string) bool { return strings.HasPrefix(name, prefix) })

		// A card reader without a card has the size 0.
		sectors, _ := strconv.ParseInt(m.attribute(dir, name, "size"), 10, 64)
		if virtual || sectors == 0 {
			continue
		}

		lines = append(lines, fmt.Sprintf("/dev/%s  %d MiB", name, sectors*sectorSize>>20))
		lines = append(lines, paths[name]...)
	}

	return lines
}

// names returns the sorted entries of a directory. /dev/disk/by-id is missing if no disk has a serial number.
func (m Machine) names(dir string) []string {
	entries, _ := os.ReadDir(filepath.Join(m.Root, dir))

	names := make([]string, 0, len(entries))
	for _, entry := range entries {
		names = append(names, entry.Name())
	}

	return names
}

// attribute returns a sysfs attribute, or "" if the device has disappeared.
func (m Machine) attribute(dir, device, name string) string {
	raw, _ := os.ReadFile(filepath.Join(m.Root, dir, device, name))

	return strings.TrimSpace(string(raw))
}
