package node_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/services/node"
	"antler/services/node/config"
)

// systemd units and /etc/resolv.conf refer to these files.
func TestPrepareWritesReleasedRunFiles(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, node.Prepare(&config.Config{Node: config.Node{
		Name: "n1", Network: config.Network{DNS: []netip.Addr{netip.MustParseAddr("10.5.0.53")}},
		K3s: config.K3s{Role: config.K3sServer}, Debug: config.Debug{ConsoleShell: true},
	}}, root))

	for _, name := range []string{"resolv.conf", "k3s.env", "console-shell"} {
		compat.EqualFile(t, name, filepath.Join(root, "run/antler", name))
	}
}

// antler-going-down.service creates the file.
func TestReleasedShutdownFlagIsRecognized(t *testing.T) {
	run := t.TempDir()
	require.False(t, node.GoesDown(run))
	require.NoError(t, os.WriteFile(filepath.Join(run, "going-down"), nil, 0o600))
	require.True(t, node.GoesDown(run))
}
