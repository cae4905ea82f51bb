package lab

import (
	"context"
	"fmt"
	"slices"

	"antler/api/config"
	"antler/qemu-tests/lab/native"
)

// DevicePath returns the stable path of the chunk disk, or of one of Options.SpareDisks, in any machine.
func (c *Cluster) DevicePath(serial string) string {
	if c.Image.Native() {
		return native.DevicePath(serial)
	}

	return "/dev/disk/by-id/virtio-" + serial
}

// SetChunkDisks makes the disks with the serials the machine's chunk stores, and regenerates the configuration. Without
// any, the machine loses the chunkserver role.
func (c *Cluster) SetChunkDisks(m *Machine, serials ...string) error {
	node := c.node(m)
	node.Chunks, node.Roles = nil, slices.DeleteFunc(node.Roles, func(r config.Role) bool { return r == config.RoleChunkserver })

	for _, serial := range serials {
		node.Chunks = append(node.Chunks, config.ChunkStore{Device: c.DevicePath(serial)})
	}

	if len(serials) > 0 {
		node.Roles = slices.Insert(node.Roles, 1, config.RoleChunkserver)
	}

	return c.reconfigure(c.file)
}

// UnplugDisk takes the chunk disk or a spare disk from the running machine, and returns a function that puts it back.
func (m *Machine) UnplugDisk(ctx context.Context, serial string) (replug func(context.Context) error, err error) {
	command, err := m.hardware.unplugDisk(ctx, serial)

	return func(ctx context.Context) error {
		_, err := m.console.Run(ctx, command)

		return err
	}, err
}

// unplugDisk detaches the driver, because QEMU's root bus has no hotplug. The kernel deletes the disk under its mounted
// file system, as it does for a USB disk, and udev removes its links.
func (m *emulated) unplugDisk(ctx context.Context, serial string) (string, error) {
	const driver = "/sys/bus/virtio/drivers/virtio_blk"

	saved := "/run/unplugged-" + serial

	_, err := m.console.Run(ctx, fmt.Sprintf(
		"d=$(readlink /dev/disk/by-id/virtio-%s) && d=$(readlink /sys/block/${d##*/}/device) && echo ${d##*/} >%s && echo ${d##*/} >%s/unbind",
		serial, saved, driver))

	return fmt.Sprintf("echo $(cat %s) >%s/bind", saved, driver), err
}

// unplugDisk does what the kernel and udev do: it removes the disk's names, and shuts its file system down.
func (m *namespaced) unplugDisk(ctx context.Context, serial string) (string, error) {
	link, saved := native.DevicePath(serial), "/dev/unplugged-"+serial

	_, err := m.console.Run(ctx, fmt.Sprintf(
		"d=$(readlink %[1]s) && mkdir -p %[2]s && mv %[1]s %[2]s/link && mv /sys/class/block/${d##*/} %[2]s", link, saved))
	if err == nil {
		err = m.do(native.Request{Op: native.OpUnplug, Disk: serial})
	}

	return fmt.Sprintf("mv %[2]s/loop* /sys/class/block && mv %[2]s/link %[1]s", link, saved), err
}
