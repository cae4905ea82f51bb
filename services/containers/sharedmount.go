package containers

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// A FUSE mount made in a container reaches the host only through a shared mount. antlerd therefore creates a shared
// mount at the mount point. The FUSE mount is stacked on the container's copy of it, and the kernel propagates it to
// the host. Sharing the mount point rather than its parent keeps the rest of the parent out of the container.
//
// The shared mount is an empty read-only file system, and the directory under it is immutable. A program that writes
// there before MooseFS is mounted, or after the mount has died, gets an error. It never writes data to the local disk
// that the next mount would hide.

// shareMountpoint prepares path to receive a FUSE mount from a container. It first removes any stale mount of a dead
// process, on which every operation fails with "transport endpoint is not connected".
func shareMountpoint(path string) error {
	err := unmountFuse(path)
	if err != nil {
		return err
	}

	err = os.MkdirAll(path, 0o755)
	if err != nil {
		return fmt.Errorf("create mount point: %w", err)
	}

	mounted, err := mountsAt(path)
	if err != nil {
		return err
	}

	if len(mounted) == 0 {
		setImmutable(path, true)

		err = unix.Mount("antler", path, "tmpfs", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "size=4k,mode=755")
		if err != nil {
			return fmt.Errorf("mount a read-only placeholder at %s: %w", path, err)
		}
	}

	err = unix.Mount("", path, "", unix.MS_SHARED, "")
	if err != nil {
		return fmt.Errorf("make the mount at %s shared: %w", path, err)
	}

	return nil
}

// immutable is FS_IMMUTABLE_FL of linux/fs.h.
const immutable = 0x00000010

// setImmutable sets or clears a directory's immutable flag (chattr(1), attribute i), which prevents even root from
// creating files in it. The flag survives a reboot, after which pods may start before antlerd. A read-only file
// system, or one without such flags, is not an error: the placeholder mount still blocks writes.
func setImmutable(path string, on bool) {
	dir, err := os.Open(path)
	if err != nil {
		return
	}
	defer dir.Close()

	flags, err := unix.IoctlGetInt(int(dir.Fd()), unix.FS_IOC_GETFLAGS)
	if err == nil && (flags&immutable != 0) != on {
		_ = unix.IoctlSetPointerInt(int(dir.Fd()), unix.FS_IOC_SETFLAGS, flags^immutable)
	}
}

// UnshareMountpoint removes the shared mount and the directory at path after their container is gone. It fails if a
// FUSE mount is still there or the directory is not empty. It succeeds if path does not exist.
func UnshareMountpoint(path string) error {
	for range maxStacked {
		mounted, err := mountsAt(path)
		if err != nil {
			return err
		}

		if len(mounted) == 0 {
			break
		}

		if top := mounted[len(mounted)-1]; strings.HasPrefix(top, "fuse") {
			return fmt.Errorf("%s is still mounted at %s: retry after its container has exited", top, path)
		}

		err = unix.Unmount(path, unix.UMOUNT_NOFOLLOW)
		if err != nil {
			return fmt.Errorf("unmount %s: %w", path, err)
		}
	}

	setImmutable(path, false)

	err := unix.Rmdir(path)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove the mount point %s: %w", path, err)
	}

	return nil
}

// maxStacked limits how many mounts are removed from one path. More than that means that something is remounting them.
const maxStacked = 32

// unmountFuse detaches the FUSE mounts at path, even if they are in use.
func unmountFuse(path string) error {
	for range maxStacked {
		mounted, err := mountsAt(path)
		if err != nil {
			return err
		}

		if len(mounted) == 0 || !strings.HasPrefix(mounted[len(mounted)-1], "fuse") {
			return nil
		}

		err = unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		if err != nil && !errors.Is(err, unix.EINVAL) {
			return fmt.Errorf("unmount stale FUSE mount at %s: %w", path, err)
		}
	}

	return fmt.Errorf("unmount stale FUSE mounts at %s: more remain after %d attempts", path, maxStacked)
}

// mountsAt returns the types of the file systems mounted at path, the topmost
// last.
func mountsAt(path string) ([]string, error) {
	file, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	defer file.Close()

	var types []string

	for lines := bufio.NewScanner(file); lines.Scan(); {
		before, after, found := strings.Cut(lines.Text(), " - ")
		fields, rest := strings.Fields(before), strings.Fields(after)

		if !found || len(fields) < 5 || len(rest) < 1 {
			continue
		}

		if unescapeMount(fields[4]) == filepath.Clean(path) {
			types = append(types, rest[0])
		}
	}

	return types, nil
}

// unescapeMount undoes the kernel's escapes of white space and backslash in
// mountinfo (proc_pid_mountinfo(5)).
func unescapeMount(s string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(s)
}
