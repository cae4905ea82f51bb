package appliance_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/platform/appliance"
)

func TestStoredValueCannotAddSetting(t *testing.T) {
	cfg, err := config.Load([]byte(`node: {name: n1, network: {interface: "a\rKind=veth", dhcp: true}}`))
	require.NoError(t, err)

	cfg.Node.Network.DNS = []netip.Addr{netip.MustParseAddr("fe80::1%a\nsearch b")}

	root := t.TempDir()
	require.NoError(t, appliance.Prepare(cfg, root))
	require.Contains(t, read(t, root, "run/systemd/network/10-antler.network"), "[Match]\nName=a\n\n")
	require.Equal(t, "nameserver fe80::1%a\n", read(t, root, "run/antler/resolv.conf"))
}
