package containers

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// inMountNamespace reruns the test in a child process with a private mount namespace. It returns true in the child and
// false in the parent.
func inMountNamespace(t *testing.T) bool {
	t.Helper()

	const own = "ANTLER_TEST_OWN_MOUNTS"

	if os.Getenv(own) != "" {
		return true
	}

	if os.Getuid() != 0 {
		t.Skip("only root can mount")
	}

	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), own+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}

	output, err := cmd.CombinedOutput()
	require.NoError(t, err, string(output))

	return false
}

func TestUnshareMountpoint(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}

	path := filepath.Join(t.TempDir(), "mounts", "6f1f")
	local := filepath.Join(path, "local")

	require.NoError(t, os.MkdirAll(path, 0o755))
	require.NoError(t, os.WriteFile(local, nil, 0o644))

	for range 2 {
		require.NoError(t, shareMountpoint(path))
	}

	mounted, err := mountsAt(path)
	require.NoError(t, err)
	require.Len(t, mounted, 1)

	// An open file prevents the removal.
	file, err := os.Open(path)
	require.NoError(t, err)
	require.ErrorIs(t, UnshareMountpoint(path), unix.EBUSY)
	require.NoError(t, file.Close())

	// So does a file that was written to the local disk.
	require.NoFileExists(t, local)
	require.ErrorIs(t, UnshareMountpoint(path), unix.ENOTEMPTY)
	require.FileExists(t, local)
	require.NoError(t, os.Remove(local))

	for range 2 {
		require.NoError(t, UnshareMountpoint(path), "idempotent")
	}

	require.NoDirExists(t, path)

	mounted, err = mountsAt(path)
	require.NoError(t, err)
	require.Empty(t, mounted)
}

// Writes must fail before MooseFS is mounted, and after a reboot before antlerd runs.
func TestMountpointRejectsLocalWrites(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}

	path := filepath.Join(t.TempDir(), "mnt")
	require.NoError(t, shareMountpoint(path))
	require.ErrorIs(t, os.WriteFile(filepath.Join(path, "f"), nil, 0o644), unix.EROFS)
	require.ErrorIs(t, os.MkdirAll(filepath.Join(path, "volumes", "a"), 0o755), unix.EROFS)

	require.NoError(t, unix.Unmount(path, 0))

	if err := os.Mkdir(filepath.Join(path, "d"), 0o755); err == nil {
		t.Skipf("the file system at %s does not support the immutable flag", path)
	} else {
		require.ErrorIs(t, err, unix.EPERM)
	}

	require.NoError(t, shareMountpoint(path))
	require.NoError(t, UnshareMountpoint(path))
	require.NoDirExists(t, path)
}

// A remaining FUSE mount is an error and stays mounted: unmounting it here would hide a program that still uses it.
func TestUnshareMountpointRejectsMountedFuse(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}

	path := filepath.Join(t.TempDir(), "6f1f")
	require.NoError(t, shareMountpoint(path))

	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("no FUSE here: %v", err)
	}

	options := "rootmode=40000,user_id=0,group_id=0,fd=" + strconv.Itoa(int(device.Fd()))
	require.NoError(t, unix.Mount("10.0.0.1:9421/volumes/a/data", path, "fuse.mfs", 0, options))
	require.ErrorContains(t, UnshareMountpoint(path), "fuse.mfs is still mounted at "+path)

	mounted, err := mountsAt(path)
	require.NoError(t, err)
	require.Len(t, mounted, 2)

	require.NoError(t, device.Close())
	require.NoError(t, unmountFuse(path))
	require.NoError(t, UnshareMountpoint(path))
}
