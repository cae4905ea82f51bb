package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGenConfigKeepsTalosVersion(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.yaml")
	require.NoError(t, os.WriteFile(path, []byte(clusterFile), 0o600))

	for _, step := range []struct {
		flags    string
		code     int
		kubeNode bool
	}{
		{"--talos", exitOK, false},
		{"--talos-version 1.14", exitUsage, false},
		{"--talos --talos-version 1.12", exitUsage, false},
		{"--talos --talos-version v1.14.0", exitOK, true},
		{"--talos", exitOK, true},
		{"--talos --talos-version 1.13", exitOK, false},
	} {
		code, _, errs := run(t, t.Context(), "", append([]string{"gen", "config", path, "-o", dir}, strings.Fields(step.flags)...)...)
		require.Equal(t, step.code, code, "%s: %s", step.flags, errs)

		patch, err := os.ReadFile(filepath.Join(dir, "n1.talos-machine.yaml"))
		require.NoError(t, err)
		require.Equal(t, step.kubeNode, strings.Contains(string(patch), "KubeNodeConfig"), step.flags)
	}
}
