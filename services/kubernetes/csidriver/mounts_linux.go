package csidriver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"antler/services/volume"
)

// HostMounter implements Mounter with the host's mount system calls.
type HostMounter struct {
	// KubeletDir is kubelet's directory, SharedMount is the mount point of the node-wide MooseFS mount, and
	// VolumeMountDir contains the per-volume mounts.
	KubeletDir, SharedMount, VolumeMountDir string
	calls                                   *volume.Calls
}

// Limits for system calls that may hang. An unmount sends no request to a FUSE file system unless it drops the last
// reference to it.
const (
	mountTimeout         = 10 * time.Second
	maxBlockedMountCalls = 16
)

// NewHostMounter returns a Mounter for the mounts below kubelet's directory.
func NewHostMounter(kubelet, source, volumes string) *HostMounter {
	return &HostMounter{KubeletDir: kubelet, SharedMount: source, VolumeMountDir: volumes, calls: volume.NewCalls(maxBlockedMountCalls, mountTimeout)}
}

// openBeneath opens path, which must be below kubelet's directory, without following symlinks.
func (h *HostMounter) openBeneath(path string, flags uint64) (*os.File, error) {
	relative, err := filepath.Rel(h.KubeletDir, path)
	if err != nil {
		return nil, err
	}

	// Kubelet's directory itself may be a symlink; k3s can set it up that way.
	top, err := unix.Open(h.KubeletDir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: h.KubeletDir, Err: err}
	}
	defer func() { _ = unix.Close(top) }()

	how := unix.OpenHow{
		Flags:   flags | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_MAGICLINKS,
	}

	for {
		fd, err := unix.Openat2(top, relative, &how)

		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.EAGAIN):
			continue
		case err != nil:
			return nil, &os.PathError{Op: "open", Path: path, Err: err}
		}

		return os.NewFile(uintptr(fd), path), nil
	}
}

// Bind implements Mounter. It mounts the open source directory on the open target directory, so a concurrent change of
// either path has no effect.
func (h *HostMounter) Bind(ctx context.Context, source *os.File, target string, attributes uint64) error {
	_, err := volume.Run(ctx, h.calls, "bind", func(context.Context) (struct{}, error) {
		return struct{}{}, h.bind(source, target, attributes)
	})

	return err
}

func (h *HostMounter) bind(source *os.File, target string, attributes uint64) error {
	parent, err := h.openBeneath(filepath.Dir(target), unix.O_PATH)
	if err != nil {
		return err
	}
	defer parent.Close()

	err = unix.Mkdirat(int(parent.Fd()), filepath.Base(target), 0o750)
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return &os.PathError{Op: "mkdir", Path: target, Err: err}
	}

	mountPoint, err := h.openBeneath(target, unix.O_PATH)
	if err != nil {
		return err
	}
	defer mountPoint.Close()

	tree, err := unix.OpenTree(int(source.Fd()), "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	if err != nil {
		return fmt.Errorf("open_tree of %s: %w", source.Name(), err)
	}
	defer func() { _ = unix.Close(tree) }()

	// Make the mount private. Otherwise a mount created inside one pod would propagate to all the others.
	attr := unix.MountAttr{Attr_set: attributes, Propagation: unix.MS_PRIVATE}
	if attributes&(unix.MOUNT_ATTR_NOATIME|unix.MOUNT_ATTR_RELATIME) != 0 {
		attr.Attr_clr = unix.MOUNT_ATTR__ATIME
	}

	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return fmt.Errorf("mount_setattr of %s: %w", target, err)
	}

	err = unix.MoveMount(tree, "", int(mountPoint.Fd()), "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	if err != nil {
		return fmt.Errorf("move_mount to %s: %w", target, err)
	}

	return nil
}

// maxStackedMounts limits the unmounts of one path. More than that means that another process keeps remounting it.
const maxStackedMounts = 16

// Unmount implements Mounter.
func (h *HostMounter) Unmount(ctx context.Context, target string) error {
	_, err := volume.Run(ctx, h.calls, "unmount", func(context.Context) (struct{}, error) {
		return struct{}{}, h.unmount(target)
	})

	return err
}

func (h *HostMounter) unmount(target string) error {
	// Opening the parent verifies that the path contains no symlink.
	parent, err := h.openBeneath(filepath.Dir(target), unix.O_PATH)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	if err != nil {
		return err
	}
	defer parent.Close()

	for range maxStackedMounts {
		mounts, err := h.List()
		if err != nil {
			return err
		}

		if !containsMount(mounts, target) {
			return nil
		}

		// Do not unmount lazily. A plain unmount fails while a process has files open, so an active writer cannot go
		// unnoticed. Resolve the path through the open parent, so that a symlink cannot be swapped in concurrently.
		path := fmt.Sprintf("/proc/self/fd/%d/%s", parent.Fd(), filepath.Base(target))
		if err := unix.Unmount(path, unix.UMOUNT_NOFOLLOW); err != nil {
			return fmt.Errorf("the mount may still be in use: %w", err)
		}
	}

	return fmt.Errorf("the path is still a mount point after %d unmounts", maxStackedMounts)
}

func containsMount(mounts []Mount, path string) bool {
	for _, m := range mounts {
		if m.Path == path {
			return true
		}
	}

	return false
}

// Remove implements Mounter. It keeps a non-empty directory and returns an error, because nothing should ever have
// been written there.
func (h *HostMounter) Remove(ctx context.Context, target string) error {
	_, err := volume.Run(ctx, h.calls, "remove", func(context.Context) (struct{}, error) {
		return struct{}{}, h.remove(target)
	})

	return err
}

func (h *HostMounter) remove(target string) error {
	parent, err := h.openBeneath(filepath.Dir(target), unix.O_PATH)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	if err != nil {
		return err
	}
	defer parent.Close()

	err = unix.Unlinkat(int(parent.Fd()), filepath.Base(target), unix.AT_REMOVEDIR)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return &os.PathError{Op: "rmdir", Path: target, Err: err}
	}

	return nil
}

// List implements Mounter. It reads /proc/self/mountinfo, which never blocks on a file system.
func (h *HostMounter) List() ([]Mount, error) {
	kubelet, err := filepath.EvalSymlinks(h.KubeletDir)
	if err != nil {
		return nil, err
	}

	var (
		infos []*mountinfo.Info
		// liveDevices are the file systems that mfsmount currently serves.
		liveDevices = map[string]bool{}
	)

	_, err = mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		switch {
		case h.isMooseFSMount(i):
			liveDevices[deviceNumber(i)] = true
		case strings.HasPrefix(i.Mountpoint, kubelet+"/"):
			infos = append(infos, i)
		}

		return true, false
	})
	if err != nil {
		return nil, fmt.Errorf("read mountinfo: %w", err)
	}

	out := make([]Mount, 0, len(infos))

	for _, i := range infos {
		// Pods also have other mounts here. Their Root matches no volume.
		m := Mount{Path: h.KubeletDir + strings.TrimPrefix(i.Mountpoint, kubelet), Root: "(" + i.FSType + ")"}
		m.ReadOnly = slices.Contains(strings.Split(i.Options, ","), "ro")

		if isFuse(i) {
			m.Root, m.PerVolume = mooseFSRoot(i)
			m.Stale = !liveDevices[deviceNumber(i)]
		}

		out = append(out, m)
	}

	return out, nil
}

// isMooseFSMount reports whether i is the node-wide mount or a per-volume mount.
func (h *HostMounter) isMooseFSMount(i *mountinfo.Info) bool {
	return isFuse(i) && (i.Mountpoint == h.SharedMount || filepath.Dir(i.Mountpoint) == h.VolumeMountDir)
}

func isFuse(i *mountinfo.Info) bool { return strings.HasPrefix(i.FSType, "fuse") }

// mooseFSRoot returns the MooseFS path that is mounted, and whether the underlying mfsmount mounts only a
// subdirectory. The source of an mfsmount is mfs#HOST:PORT, or HOST:PORT if its type is fuse.mfs, followed by that
// subdirectory (make_fsname in mfsmount.c).
func mooseFSRoot(i *mountinfo.Info) (string, bool) {
	address, named := strings.CutPrefix(i.Source, "mfs#")

	_, subdir, perVolume := strings.Cut(address, "/")
	if !perVolume || !named && i.FSType != "fuse.mfs" {
		return i.Root, false
	}

	return filepath.Join("/", subdir, i.Root), true
}

func deviceNumber(i *mountinfo.Info) string { return fmt.Sprintf("%d:%d", i.Major, i.Minor) }
