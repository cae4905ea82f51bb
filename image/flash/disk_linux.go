package flash

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// disksSupported reports whether the target may be a disk.
const disksSupported = true

// inspectDisk runs the checks on a target that is a block device.
func inspectDisk(root, path string, need int64, erase bool) (*target, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}

	var stat unix.Stat_t

	err = unix.Stat(resolved, &stat)
	if err != nil {
		return nil, fmt.Errorf("inspect %s: %w", path, err)
	}

	size, err := checkDisk(root, path, fmt.Sprintf("%d:%d", unix.Major(stat.Rdev), unix.Minor(stat.Rdev)), need)
	if err != nil {
		return nil, err
	}

	if !erase {
		err = checkBlank(resolved)
	}

	return &target{path: resolved, disk: true, size: size}, err
}

// checkDisk returns the size of a block device (major:minor). It refuses a device that is a partition, in use,
// read-only or too small.
func checkDisk(root, path, number string, need int64) (int64, error) {
	dir, err := filepath.EvalSymlinks(filepath.Join(root, "sys/dev/block", number))
	if err != nil {
		return 0, fmt.Errorf("inspect %s: %w", path, err)
	}

	if _, err = os.Stat(filepath.Join(dir, "partition")); err == nil {
		return 0, fmt.Errorf("%s is a partition: specify the whole disk, /dev/%s", path, filepath.Base(filepath.Dir(dir)))
	}

	users, err := usersOf(root, dir)
	if err != nil {
		return 0, fmt.Errorf("check whether %s is in use: %w", path, err)
	}

	if len(users) > 0 {
		return 0, fmt.Errorf("%s is in use: %s: check that it is the right disk, then unmount it", path, strings.Join(users, ", "))
	}

	if readOnly, _ := attribute(dir, "ro"); readOnly == "1" {
		return 0, fmt.Errorf("%s is write-protected: check the lock switch on the card or its adapter", path)
	}

	sectors, err := attribute(dir, "size")
	if err != nil {
		return 0, err
	}

	// Always in units of 512 bytes: Documentation/ABI/stable/sysfs-block.
	count, err := strconv.ParseInt(sectors, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read the size of %s: %w", path, err)
	}

	size := count * 512
	if size == 0 {
		return 0, fmt.Errorf("%s is empty: is a card in the reader?", path)
	}

	if size < need {
		return 0, fmt.Errorf("%s has %d MiB, but the image needs %d MiB: use a larger card", path, size>>20, need>>20)
	}

	return size, nil
}

func attribute(dir, name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, name))

	return strings.TrimSpace(string(text)), err
}

// usersOf lists the mounts, swap areas and holders of the disk, its partitions and the devices stacked on them (LVM,
// RAID, encryption).
func usersOf(root, disk string) ([]string, error) {
	mounts, err := os.ReadFile(filepath.Join(root, "proc/self/mountinfo"))
	if err != nil {
		return nil, err
	}

	swaps, err := os.ReadFile(filepath.Join(root, "proc/swaps"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	devices, held, err := relatedDevices(disk)
	if err != nil {
		return nil, err
	}

	users := held

	for number, name := range devices {
		users = append(users, mountedFrom(string(mounts), number, name)...)

		for line := range strings.Lines(string(swaps)) {
			if strings.HasPrefix(line, "/dev/"+name+" ") || strings.HasPrefix(line, "/dev/"+name+"\t") {
				users = append(users, name+" is swap")
			}
		}
	}

	slices.Sort(users)

	return slices.Compact(users), nil
}

// relatedDevices maps device numbers to names for the disk, its partitions and all devices stacked on them. It also
// returns a description of each holder.
func relatedDevices(disk string) (map[string]string, []string, error) {
	devices := map[string]string{}

	var held []string

	var add func(dir string) error

	add = func(dir string) error {
		number, err := attribute(dir, "dev")
		if err != nil {
			return err
		}

		devices[number] = filepath.Base(dir)

		partitions, err := filepath.Glob(filepath.Join(dir, "*", "partition"))
		if err != nil {
			return err
		}

		next, err := filepath.Glob(filepath.Join(dir, "holders", "*"))
		if err != nil {
			return err
		}

		for _, holder := range next {
			held = append(held, fmt.Sprintf("%s belongs to %s", filepath.Base(dir), filepath.Base(holder)))
		}

		for _, path := range partitions {
			next = append(next, filepath.Dir(path))
		}

		for _, path := range next {
			resolved, err := filepath.EvalSymlinks(path)
			if err != nil {
				return err
			}

			if err := add(resolved); err != nil {
				return err
			}
		}

		return nil
	}

	return devices, held, add(disk)
}

// mountedFrom lists a device's mounts in proc_pid_mountinfo(5). Some file systems (btrfs) report their own device
// number there, so the mount source is matched too.
func mountedFrom(mounts, number, name string) []string {
	var out []string

	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)

		separator := slices.Index(fields, "-")
		if len(fields) < 5 || separator < 0 || separator+2 >= len(fields) {
			continue
		}

		if fields[2] == number || fields[separator+2] == "/dev/"+name {
			out = append(out, fmt.Sprintf("%s is mounted on %s", name, fields[4]))
		}
	}

	return out
}

// checkBlank refuses a disk that has any data in its first MiB.
func checkBlank(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return fmt.Errorf("check whether %s is blank: %w", device, err)
	}
	defer f.Close()

	head := make([]byte, 1<<20)

	_, err = io.ReadFull(f, head)
	if err != nil {
		return fmt.Errorf("check whether %s is blank: %w", device, err)
	}

	if !allZero(head) {
		return fmt.Errorf("%s is not blank: add --erase to overwrite all data on it", device)
	}

	return nil
}

// dropCaches evicts the file from the kernel's caches. It ignores errors, which only weaken the verification.
func dropCaches(f *os.File, disk bool) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)

	if disk {
		_ = unix.IoctlSetInt(int(f.Fd()), unix.BLKFLSBUF, 0)
	}
}
