package csidriver

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/moby/sys/mountinfo"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// mountNamespaceEnv is set in a test process that runs in its own mount namespace.
const mountNamespaceEnv = "ANTLER_TEST_OWN_MOUNTS"

// inMountNamespace reruns the test in a child process with a private mount namespace. It returns true in the child and
// false in the parent.
func inMountNamespace(t *testing.T) bool {
	t.Helper()

	if os.Getenv(mountNamespaceEnv) != "" {
		return true
	}

	if os.Getuid() != 0 {
		t.Skip("mounting requires root")
	}

	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), mountNamespaceEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}

	output, err := cmd.CombinedOutput()
	require.NoError(t, err, string(output))

	return false
}

func TestHostMounterBindsAndUnmounts(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}

	source, kubelet := t.TempDir(), t.TempDir()
	h := NewHostMounter(kubelet, "/var/lib/antler/mnt", "/var/lib/antler/mounts")
	target, readOnly := filepath.Join(kubelet, "pod"), filepath.Join(kubelet, "pod-ro")
	data := open(t, source)

	require.NoError(t, h.Bind(t.Context(), data, target, 0))
	require.NoError(t, h.Bind(t.Context(), data, readOnly, unix.MOUNT_ATTR_RDONLY|unix.MOUNT_ATTR_NOATIME))

	require.NoError(t, os.WriteFile(filepath.Join(target, "f"), []byte("x"), 0o644))
	require.FileExists(t, filepath.Join(source, "f"))
	require.ErrorIs(t, os.WriteFile(filepath.Join(readOnly, "g"), nil, 0o644), unix.EROFS)

	mounts, err := h.List()
	require.NoError(t, err)
	require.Len(t, mounts, 2)
	require.True(t, containsMount(mounts, target))

	for _, m := range mounts {
		require.Equal(t, m.Path == readOnly, m.ReadOnly, m.Path)
	}

	// Unmount fails while a pod has a file open.
	file := open(t, filepath.Join(target, "f"))
	require.ErrorIs(t, h.Unmount(t.Context(), target), unix.EBUSY)
	require.NoError(t, file.Close())

	// A retried call mounted the target twice. Unmount removes both mounts.
	require.NoError(t, h.Bind(t.Context(), data, target, 0))

	for range 2 {
		require.NoError(t, h.Unmount(t.Context(), target), "idempotent")
	}

	require.NoError(t, h.Unmount(t.Context(), readOnly))
	require.FileExists(t, filepath.Join(source, "f"), "the volume's data is kept")

	mounts, err = h.List()
	require.NoError(t, err)
	require.Empty(t, mounts)

	// Data written to the local disk is never deleted.
	require.NoError(t, os.WriteFile(filepath.Join(target, "local"), nil, 0o644))
	require.Error(t, h.Remove(t.Context(), target))
	require.FileExists(t, filepath.Join(target, "local"))
	require.NoError(t, os.Remove(filepath.Join(target, "local")))

	for range 2 {
		require.NoError(t, h.Remove(t.Context(), target), "idempotent")
	}

	require.NoError(t, h.Unmount(t.Context(), filepath.Join(kubelet, "no", "such")))
	require.NoError(t, h.Remove(t.Context(), filepath.Join(kubelet, "no", "such")))
}

// No operation follows a symlink below kubelet's directory.
func TestHostMounterRejectsSymlinks(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}

	source, outside, kubelet := t.TempDir(), t.TempDir(), t.TempDir()
	h := NewHostMounter(kubelet, "/var/lib/antler/mnt", "/var/lib/antler/mounts")
	data := open(t, source)

	require.NoError(t, os.Mkdir(filepath.Join(outside, "pod"), 0o755))
	require.NoError(t, unix.Mount(source, filepath.Join(outside, "pod"), "", unix.MS_BIND, ""))
	require.NoError(t, os.Symlink(outside, filepath.Join(kubelet, "link")))
	require.NoError(t, os.Symlink(filepath.Join(outside, "pod"), filepath.Join(kubelet, "pod")))

	for _, target := range []string{"link/pod", "pod", "link/new", "../" + filepath.Base(outside) + "/pod"} {
		path := kubelet + "/" + target

		require.Error(t, h.Bind(t.Context(), data, path, 0), target)
		// Nothing is mounted at the link itself.
		if target == "pod" {
			require.NoError(t, h.Unmount(t.Context(), path))
		} else {
			require.Error(t, h.Unmount(t.Context(), path), target)
		}

		require.Error(t, h.Remove(t.Context(), path), target)
	}

	require.NoDirExists(t, filepath.Join(outside, "new"))

	var mountStat, sourceStat unix.Stat_t

	require.NoError(t, unix.Stat(filepath.Join(outside, "pod"), &mountStat))
	require.NoError(t, unix.Stat(source, &sourceStat))
	require.Equal(t, sourceStat.Ino, mountStat.Ino, "the mount outside kubelet's directory is kept")
	require.NoError(t, unix.Unmount(filepath.Join(outside, "pod"), 0))
}

// The cases are mfsmount's lines in /proc/self/mountinfo. The one with mount ID 149 was recorded from 4.57.5 with
// Debian's libfuse; those of type fuse.mfs are derived from the mfsmount source. The mounted subdirectory follows the
// master's address, and the root of a bind mount is relative to it.
func TestMooseFSRootParsesMountinfo(t *testing.T) {
	h := NewHostMounter("/var/lib/kubelet", "/var/lib/antler/mnt", "/var/lib/antler/mounts")

	for line, want := range map[string]Mount{
		"36 35 0:50 / /var/lib/antler/mnt rw shared:9 - fuse.mfs 10.77.0.100:9421 rw":                         {Root: "/"},
		"37 35 0:50 /volumes/db/data /var/lib/kubelet/p rw - fuse.mfs 10.77.0.100:9421 rw":                    {Root: "/volumes/db/data"},
		"38 35 0:51 / /var/lib/antler/mounts/6f1f rw shared:9 - fuse.mfs 10.77.0.100:9421/volumes/db/data rw": {Root: "/volumes/db/data", PerVolume: true},
		"39 35 0:51 / /var/lib/kubelet/p rw - fuse.mfs 10.77.0.100:9421/volumes/db/data rw":                   {Root: "/volumes/db/data", PerVolume: true},
		"40 35 0:51 /sub /var/lib/kubelet/p rw - fuse.mfs 10.77.0.100:9421/volumes/db/data rw":                {Root: "/volumes/db/data/sub", PerVolume: true},
		`149 30 0:61 / /var/lib/kubelet/p rw shared:78 - fuse mfs\04310.77.0.10:9421/volumes/own-0/data rw`:   {Root: "/volumes/own-0/data", PerVolume: true},
		`150 30 0:60 /volumes/db/data /var/lib/kubelet/p rw - fuse mfs\04310.77.0.10:9421 rw`:                 {Root: "/volumes/db/data"},
		"151 30 0:61 / /var/lib/kubelet/p rw - fuse host:9421/volumes/db/data rw":                             {Root: "/"},
		"41 35 0:52 / /var/lib/kubelet/p rw - fuse.sshfs host:/volumes/db/data rw":                            {Root: "/"},
		"42 35 0:51 / /var/lib/kubelet/p rw - fuse.mfs 10.77.0.100:9421/volumes/../db rw":                     {Root: "/db", PerVolume: true},
	} {
		infos, err := mountinfo.GetMountsFromReader(strings.NewReader(line+"\n"), nil)
		require.NoError(t, err)
		require.Len(t, infos, 1)

		root, own := mooseFSRoot(infos[0])
		require.Equal(t, want, Mount{Root: root, PerVolume: own}, line)
		require.Equal(t, strings.HasPrefix(infos[0].Mountpoint, "/var/lib/antler"), h.isMooseFSMount(infos[0]), line)
	}
}

// Kubelet's directory itself may be a symlink.
func TestHostMounterAllowsSymlinkedKubeletDir(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}

	source, realDir := t.TempDir(), t.TempDir()
	kubelet := filepath.Join(t.TempDir(), "kubelet")
	require.NoError(t, os.Symlink(realDir, kubelet))

	h := NewHostMounter(kubelet, "/var/lib/antler/mnt", "/var/lib/antler/mounts")
	target := filepath.Join(kubelet, "pod")
	require.NoError(t, h.Bind(t.Context(), open(t, source), target, 0))

	mounts, err := h.List()
	require.NoError(t, err)
	require.True(t, containsMount(mounts, target), "%v", mounts)

	require.NoError(t, h.Unmount(t.Context(), target))

	mounts, err = h.List()
	require.NoError(t, err)
	require.Empty(t, mounts)
}
