package metadata

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// blankReplica creates a blank file for the real mkfs, and adds /usr/sbin to PATH to find it.
func blankReplica(t *testing.T) string {
	t.Helper()
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")

	device := filepath.Join(t.TempDir(), "replica")
	require.NoError(t, os.WriteFile(device, nil, 0o600))
	require.NoError(t, os.Truncate(device, 32<<20))

	return device
}

func hasFileSystem(t *testing.T, device string) bool {
	t.Helper()

	exists, err := HostDisk{}.HasFileSystem(device)
	require.NoError(t, err)

	return exists
}

func loseSuperblock(t *testing.T, device string) {
	t.Helper()

	file, err := os.OpenFile(device, os.O_WRONLY, 0)
	require.NoError(t, err)

	_, err = file.WriteAt(make([]byte, 1024), superOffset)
	require.NoError(t, err)
	require.NoError(t, file.Close())
}

func TestInterruptedFormatIsRetried(t *testing.T) {
	for name, superblockWritten := range map[string]bool{"in the middle": false, "at the end": true} {
		t.Run(name, func(t *testing.T) {
			device := blankReplica(t)

			mkfs, err := exec.LookPath("mkfs.ext4")
			require.NoError(t, err)

			interrupted := filepath.Join(t.TempDir(), "mkfs.ext4")
			require.NoError(t, os.WriteFile(interrupted, []byte("#!/bin/sh\n"+mkfs+" \"$@\" && kill -9 $$\n"), 0o700))
			t.Setenv("PATH", filepath.Dir(interrupted)+":"+os.Getenv("PATH"))
			require.ErrorContains(t, HostDisk{}.Format(t.Context(), device), "killed")
			require.NoError(t, os.Remove(interrupted))

			if !superblockWritten {
				loseSuperblock(t, device)
			}

			require.False(t, hasFileSystem(t, device))
			require.NoError(t, HostDisk{}.Format(t.Context(), device))
			require.True(t, hasFileSystem(t, device))
			require.NoError(t, runCommand(t.Context(), "e2fsck", "-fn", device))
		})
	}
}

func TestFormatRejectsFileSystemWithoutSuperblock(t *testing.T) {
	device := blankReplica(t)
	require.NoError(t, HostDisk{}.Format(t.Context(), device))
	loseSuperblock(t, device)

	before, err := os.Stat(device)
	require.NoError(t, err)
	require.ErrorContains(t, HostDisk{}.Format(t.Context(), device), "so it was not modified")

	after, err := os.Stat(device)
	require.NoError(t, err)
	require.Equal(t, before.ModTime(), after.ModTime())
}
