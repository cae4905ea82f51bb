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

func TestGenConfigWithRaftMentionsNoDRBD(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.yaml")
	raft := "metadata: {replication: raft}" + strings.ReplaceAll(clusterFile, "replica: {device: /dev/vdb}, ", "")
	require.NoError(t, os.WriteFile(path, []byte(raft), 0o600))

	code, _, errs := run(t, t.Context(), "", "gen", "config", path, "-o", dir, "--talos", "--talos-drbd", "9")
	require.Equal(t, exitUsage, code, errs)

	for range 2 {
		code, _, errs = run(t, t.Context(), "", "gen", "config", path, "-o", dir, "--talos")
		require.Equal(t, exitOK, code, errs)
		require.NotContains(t, errs, "DRBD version")
		require.NotContains(t, errs, "Warning")
	}

	require.NoError(t, os.WriteFile(path, []byte(clusterFile), 0o600))

	code, _, errs = run(t, t.Context(), "", "gen", "config", path, "-o", dir, "--talos")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "installed nodes cannot change it")
}
