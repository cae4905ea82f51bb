package native

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/moby/sys/mountinfo"
)

// CheckHost returns an error that names what this host lacks for the native lab.
func CheckHost() error {
	if os.Geteuid() != 0 {
		return errors.New("the native lab creates namespaces, mounts and loop devices: run it as root, or use LAB=qemu")
	}

	for device, module := range map[string]string{"/dev/fuse": "fuse", "/dev/loop-control": "loop"} {
		file, err := os.OpenFile(device, os.O_RDWR, 0)
		if err != nil {
			return fmt.Errorf("the native lab needs %s: %w: run \"modprobe %s\", or give the container that device", device, err, module)
		}

		file.Close()
	}

	for _, program := range []string{"mkfs.ext4", "nsenter", "unshare"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("the native lab needs %s: install e2fsprogs and util-linux", program)
		}
	}

	_, err := CgroupRoot()

	return err
}

// CgroupRoot returns the mount point of the cgroup v2 hierarchy, which may be beside those of v1.
func CgroupRoot() (string, error) {
	mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("cgroup2"))
	if err != nil {
		return "", fmt.Errorf("read the mount table: %w", err)
	}

	if len(mounts) == 0 {
		return "", errors.New("the native lab needs cgroup v2: mount a file system of type cgroup2")
	}

	return mounts[0].Mountpoint, nil
}
