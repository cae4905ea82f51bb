package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShellUsesKernelConsole(t *testing.T) {
	for active, want := range map[string]string{
		"ttyAMA0\n":    "", // the unit's default
		"":             "",
		"ttyS1 tty0\n": "[Service]\nTTYPath=/dev/tty1\n",
		"tty0 ttyS1\n": "[Service]\nTTYPath=/dev/ttyS1\n",
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "active")
		require.NoError(t, os.WriteFile(file, []byte(active), 0o600))
		require.NoError(t, configureShellTTY(file, dir))

		got, err := os.ReadFile(filepath.Join(dir, "systemd/system/antler-console.service.d/console.conf"))
		require.Equal(t, want != "", err == nil, active)
		require.Equal(t, want, string(got), active)
	}

	unit, err := os.ReadFile("../rootfs/etc/systemd/system/antler-console.service")
	require.NoError(t, err)
	require.Contains(t, string(unit), "\nTTYPath=/dev/"+shellConsole+"\n")
}
