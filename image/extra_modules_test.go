package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExtraModulesMustMatchTheKernel(t *testing.T) {
	dir, root := t.TempDir(), t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(root, "usr/lib/modules/6.12.1-arm64"), 0o755))

	var modules extraModules
	require.ErrorContains(t, modules.add(dir), "has no *.ko")

	module := filepath.Join(dir, "example.ko")
	require.NoError(t, os.WriteFile(module, []byte("vermagic=6.12.1-arm64-16k SMP"), 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "README"), nil, 0o644))
	require.NoError(t, modules.add(dir))
	require.Equal(t, extraModules{module}, modules)
	require.ErrorContains(t, modules.install(t.Context(), root), "headers of 6.12.1-arm64")
}
