package appliance_test

import (
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/config"
	"antler/services/platform/appliance"
)

// systemd units and /etc/resolv.conf refer to these files.
func TestPrepareWritesReleasedRunFiles(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, appliance.Prepare(&config.Config{Node: config.Node{
		Name: "n1", Network: config.Network{DNS: []netip.Addr{netip.MustParseAddr("10.5.0.53")}},
		K3s: config.K3s{Role: config.K3sServer}, Debug: config.Debug{ConsoleShell: true},
	}}, root))

	for _, name := range []string{"resolv.conf", "k3s.env", "console-shell"} {
		compat.EqualFile(t, name, filepath.Join(root, "run/antler", name))
	}
}
