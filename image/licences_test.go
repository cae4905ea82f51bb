package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRootHasLicencesOfGoModules(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	bin, root := t.TempDir(), t.TempDir()
	for _, name := range programs {
		require.NoError(t, os.Symlink(self, filepath.Join(bin, name)))
	}

	require.NoError(t, installLicences(t.Context(), bin, root))
	text, err := os.ReadFile(filepath.Join(root, "usr/share/doc/antler/THIRD-PARTY-LICENSES.txt"))
	require.NoError(t, err)
	require.Contains(t, string(text), "The Go Authors")
}
