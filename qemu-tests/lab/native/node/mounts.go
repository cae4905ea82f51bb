package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/history"
	"antler/qemu-tests/lab/native"
	"antler/services/host/blockdev"
)

const restricted = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC

func mount(source, target, kind string, flags uintptr, options string) error {
	if err := unix.Mount(source, target, kind, flags, options); err != nil {
		return fmt.Errorf("mount %s on %s: %w", source, target, err)
	}

	return nil
}

func bind(source, target string) error { return mount(source, target, "", unix.MS_BIND, "") }

// makeReadOnly changes one mount, and neither its file system nor the mounts below it.
func makeReadOnly(target string) error {
	return mount("", target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

// bindNew creates target as a file or directory, like source, and mounts source on it.
func bindNew(source, target string) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}

	if info.IsDir() {
		return errors.Join(os.Mkdir(target, 0o755), bind(source, target))
	}

	return errors.Join(os.WriteFile(target, nil, 0o644), bind(source, target))
}

// switchRoot assembles the machine's file systems, and leaves those of the host.
func switchRoot(spec native.Spec) error {
	root := workDir(spec, "root")

	// Until the pivot, relative paths are the machine's and absolute paths are the host's.
	if err := errors.Join(os.MkdirAll(root, 0o755), bind(spec.Root, root), makeReadOnly(root), os.Chdir(root)); err != nil {
		return err
	}

	for _, step := range []func(native.Spec) error{mountKernel, mountDev, addDisks, mountVolatile} {
		if err := step(spec); err != nil {
			return err
		}
	}

	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("switch to the machine's root: %w", err)
	}

	// As under systemd, mounts propagate to and from containers that ask for it.
	return errors.Join(unix.Unmount(".", unix.MNT_DETACH), os.Chdir("/"), mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""))
}

// mountKernel mounts /proc and /sys. What no namespace covers is read-only or replaced.
func mountKernel(spec native.Spec) error {
	id, err := os.ReadFile("/proc/sys/kernel/random/uuid")
	bootID, cmdline := workDir(spec, "boot_id"), workDir(spec, "cmdline")

	err = errors.Join(err,
		os.WriteFile(bootID, id, 0o444), os.WriteFile(cmdline, []byte(spec.Cmdline+"\n"), 0o444),
		mount("proc", "proc", "proc", restricted, ""),
		bind("proc/sys", "proc/sys"), bind("proc/sys/net", "proc/sys/net"), makeReadOnly("proc/sys"),
		bind(bootID, "proc/sys/kernel/random/boot_id"), bind(cmdline, "proc/cmdline"),
		mount("sysfs", "sys", "sysfs", restricted, ""), makeReadOnly("sys"),
		mount("cgroup2", "sys/fs/cgroup", "cgroup2", restricted, ""),
		mount("tmpfs", "sys/class/block", "tmpfs", restricted, "mode=755"))

	if _, absent := os.Stat("proc/sysrq-trigger"); absent == nil {
		err = errors.Join(err, bind("/dev/null", "proc/sysrq-trigger"))
	}

	return err
}

// characterDevices are the machine's devices, with their numbers from the kernel's devices.txt.
var characterDevices = map[string][2]uint32{
	"null": {1, 3}, "zero": {1, 5}, "full": {1, 7}, "random": {1, 8}, "urandom": {1, 9}, "tty": {5, 0}, "fuse": {10, 229},
}

func mountDev(spec native.Spec) error {
	err := mount("tmpfs", "dev", "tmpfs", unix.MS_NOSUID, "mode=755")
	if err != nil {
		return err
	}

	for name, number := range characterDevices {
		path := "dev/" + name
		err = errors.Join(err, unix.Mknod(path, unix.S_IFCHR, int(unix.Mkdev(number[0], number[1]))), os.Chmod(path, 0o666))
	}

	for path, target := range map[string]string{
		"/dev/fd": "/proc/self/fd", "/dev/stdin": "fd/0", "/dev/stdout": "fd/1", "/dev/stderr": "fd/2", "/dev/ptmx": "pts/ptmx",
		history.PipePath: fmt.Sprintf("/proc/1/fd/%d", native.RecordsFD),
	} {
		err = errors.Join(err, os.Symlink(target, "."+path))
	}

	return errors.Join(err,
		os.Mkdir("dev/shm", 0o755), os.Mkdir("dev/pts", 0o755), mount("devpts", "dev/pts", "devpts", 0, "newinstance,ptmxmode=666"),
		bindNew(workDir(spec, devicesDir, watchdogFile), "dev/watchdog"))
}

// addDisks does for the machine's own loop devices what the kernel and udev do.
func addDisks(spec native.Spec) error {
	for i, disk := range spec.Disks {
		var stat unix.Stat_t

		if err := unix.Fstat(native.FirstDiskFD+i, &stat); err != nil {
			return fmt.Errorf("find the disk %s: %w", disk.Serial, err)
		}

		device, err := os.Readlink(fmt.Sprintf("sys/dev/block/%d:%d", unix.Major(stat.Rdev), unix.Minor(stat.Rdev)))
		if err != nil {
			return err
		}

		name, link := filepath.Base(device), "."+native.DevicePath(disk.Serial)

		err = errors.Join(unix.Mknod("dev/"+name, unix.S_IFBLK|0o600, int(stat.Rdev)), os.Symlink(device, "sys/class/block/"+name),
			os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink("../../"+name, link))
		if err != nil {
			return err
		}
	}

	return nil
}

func mountVolatile(spec native.Spec) error {
	const programs = "." + native.ProgramDir

	err := errors.Join(
		mount("tmpfs", "run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755"),
		mount("tmpfs", "tmp", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777"),
		os.Mkdir("run/antler", 0o755), os.Mkdir(programs, 0o755), os.Symlink(native.AgentPath, programs+"/agent"))

	for _, program := range spec.Programs {
		target := filepath.Join(programs, filepath.Base(program))
		err = errors.Join(err, bindNew(program, target), makeReadOnly(target))
	}

	return err
}

// mountDisks mounts the disks that have a mount point, and formats those that are blank.
func mountDisks(spec native.Spec) error {
	for _, disk := range spec.Disks {
		if disk.Mount == "" {
			continue
		}

		device := native.DevicePath(disk.Serial)

		blank, err := blockdev.Host{}.Blank(device)
		if err != nil {
			return err
		}

		if blank {
			if output, err := exec.Command("mkfs.ext4", "-q", "-m", "0", device).CombinedOutput(); err != nil {
				return fmt.Errorf("format %s: %w: %s", device, err, output)
			}
		}

		if err = errors.Join(os.MkdirAll(disk.Mount, 0o755), mount(device, disk.Mount, "ext4", unix.MS_NOATIME, "errors=remount-ro")); err != nil {
			return err
		}
	}

	return native.LinkIfAbsent("/run", "/var/run")
}
