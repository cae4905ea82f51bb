package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// loop is a loop device that detaches itself when its last user closes it.
type loop struct {
	number int
	// device is its device number, and backing the path of its file as sysfs shows it.
	device  uint64
	backing string
}

func (l loop) name() string { return "loop" + strconv.Itoa(l.number) }

func (l loop) attribute(name string) string {
	content, _ := os.ReadFile("/sys/block/" + l.name() + "/" + name)

	return string(content)
}

func (l loop) detached() bool { return l.attribute("loop/backing_file") != l.backing }

// attachLoop attaches the file at path to a free loop device, and opens that through a new device file at node. A node
// outside /dev keeps antlerd from counting the init as a user of the disk.
func attachLoop(path, node string) (loop, *os.File, error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return loop{}, nil, err
	}
	defer control.Close()

	// os.OpenFile would poll the file, which may be on this process's own FUSE file system.
	backing, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return loop{}, nil, err
	}

	defer func() { _ = unix.Close(backing) }()

	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return loop{}, nil, err
		}

		l := loop{number: number}

		file, err := l.configure(backing, node)
		// Another process may have taken the device meanwhile.
		if !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.ENXIO) {
			return l, file, err
		}
	}
}

func (l *loop) configure(backing int, node string) (*os.File, error) {
	var major, minor uint32

	if _, err := fmt.Sscanf(l.attribute("dev"), "%d:%d", &major, &minor); err != nil {
		return nil, fmt.Errorf("read the device number of %s: %w", l.name(), err)
	}

	l.device = unix.Mkdev(major, minor)
	_ = os.Remove(node)

	if err := unix.Mknod(node, unix.S_IFBLK|0o600, int(l.device)); err != nil {
		return nil, err
	}

	file, err := os.OpenFile(node, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}

	err = unix.IoctlLoopConfigure(int(file.Fd()), &unix.LoopConfig{Fd: uint32(backing), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}})
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}

	l.backing = l.attribute("loop/backing_file")

	return file, nil
}

// From linux/ext4.h and linux/fs.h: EXT4_IOC_SHUTDOWN, its flag EXT4_GOING_FLAGS_NOLOGFLUSH, and FITHAW.
const (
	ioctlShutdown, noLogFlush = 0x8004587d, 2
	ioctlThaw                 = 0xc0045878
)

// shutDownFileSystems makes the file systems that the process has mounted from the loop devices drop all writes from
// now on, including those in the page cache and in the journal's open transaction.
func shutDownFileSystems(pid int, loops []loop) error {
	table, err := os.Open(fmt.Sprintf("/proc/%d/mountinfo", pid))
	if err != nil {
		return fmt.Errorf("list the machine's mounts: %w", err)
	}
	defer table.Close()

	mounts, err := mountinfo.GetMountsFromReader(table, mountinfo.FSTypeFilter("ext4"))

	for _, m := range mounts {
		device := unix.Mkdev(uint32(m.Major), uint32(m.Minor))

		if slices.ContainsFunc(loops, func(l loop) bool { return l.device == device }) {
			err = errors.Join(err, shutDown(fmt.Sprintf("/proc/%d/root%s", pid, m.Mountpoint), device))
		}
	}

	return err
}

// shutDown shuts down the file system at path if that is on the device. Another mount may hide it, and that one may
// belong to the host.
func shutDown(path string, device uint64) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()

	var stat unix.Stat_t

	if err = unix.Fstat(int(dir.Fd()), &stat); err != nil || stat.Dev != device {
		return err
	}

	if err = unix.IoctlSetPointerInt(int(dir.Fd()), ioctlShutdown, noLogFlush); err != nil {
		return fmt.Errorf("shut down the file system at %s: %w", path, err)
	}

	// A frozen file system would keep its writers from exiting. Any other answers EINVAL.
	_ = unix.IoctlSetInt(int(dir.Fd()), ioctlThaw, 0)

	return nil
}
