package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPruneK3sVersions(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, pruneK3sVersions(filepath.Join(dir, "absent")))

	old, previous, current := strings.Repeat("a", 64), strings.Repeat("b", 64), strings.Repeat("c", 64)
	for _, name := range []string{old, old + "-tmp", previous, current, "cni"} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, name, "bin"), 0o755))
	}
	remaining := func() (names []string) {
		require.NoError(t, pruneK3sVersions(dir))
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
		return names
	}
	require.Len(t, remaining(), 5, "without links, the version in use is unknown")

	// The links are absolute, and do not resolve before init switches the root.
	require.NoError(t, os.Symlink("/var/lib/rancher/k3s/data/"+current, filepath.Join(dir, "current")))
	require.NoError(t, os.Symlink("/var/lib/rancher/k3s/data/"+previous, filepath.Join(dir, "previous")))
	require.Equal(t, []string{previous, current, "cni", "current", "previous"}, remaining())
}
