package hardware_test

import (
	"context"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/platform/appliance/hardware"
)

type fakeHost struct {
	networks []netip.Prefix
	devices  map[string]int64
}

func (h *fakeHost) Networks() ([]netip.Prefix, error) { return h.networks, nil }

func (h *fakeHost) DeviceSize(path string) (int64, error) {
	size, exists := h.devices[path]
	if !exists {
		return 0, fs.ErrNotExist
	}

	return size, nil
}

const replica = "/dev/disk/by-id/usb-A"

// fixture returns a machine that matches the configuration.
func fixture(t *testing.T) (hardware.Machine, *fakeHost, *config.Config) {
	t.Helper()

	root := t.TempDir()

	for path, content := range map[string]string{
		"sys/class/net/end0/device/uevent": "", "sys/class/net/end0/address": "dc:a6:32:00:00:01\n", "sys/class/net/end0/operstate": "up\n",
		"sys/class/net/veth1/address": "02:00:00:00:00:01\n", "dev/disk/by-id/.keep": "",
		"sys/class/block/sda/size": "2097152\n", "sys/class/block/sdb/size": "0\n", "sys/class/block/loop0/size": "2048\n",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, path), []byte(content), 0o644))
	}

	require.NoError(t, os.Symlink("../../sda", filepath.Join(root, replica)))

	host := &fakeHost{networks: []netip.Prefix{netip.MustParsePrefix("192.168.1.11/24")}, devices: map[string]int64{replica: 1 << 30}}

	return hardware.Machine{Host: host, Root: root}, host, &config.Config{
		Cluster: config.Cluster{
			Nodes:    []config.Member{{Name: "n1", Address: netip.MustParseAddr("192.168.1.11"), Roles: []config.Role{config.RoleMetadata}}},
			Floating: []netip.Prefix{netip.MustParsePrefix("192.168.1.10/24")},
		},
		Node: config.Node{Name: "n1", Replica: config.Replica{Device: replica}},
	}
}

func TestReportNamesMissingAndExistingDevices(t *testing.T) {
	machine, host, cfg := fixture(t)
	host.networks, cfg.Node.Network.Interface, cfg.Node.Replica.Device = nil, "eth0", "/dev/disk/by-id/usb-B"

	problems, err := machine.Problems(cfg)
	require.NoError(t, err)
	require.Equal(t, `  node.network.interface: no interface is named "eth0": connect the adapter, or use one of the interfaces below
  node.replica.device: /dev/disk/by-id/usb-B does not exist: connect the disk, or correct the path

Disks and partitions:
  /dev/sda  1024 MiB
    /dev/disk/by-id/usb-A

Network interfaces:
  end0  MAC dc:a6:32:00:00:01  link up
`, machine.Report(problems))
}

func TestMissingAddressIsExplained(t *testing.T) {
	for mac, want := range map[string]string{
		"dc:a6:32:00:00:02": "no interface has the MAC address",
		"DC-A6-32-00-00-01": "does not have the node's address 192.168.1.11, it has [10.0.0.5/8]",
		"":                  "does not have the node's address",
	} {
		machine, host, cfg := fixture(t)
		host.networks, cfg.Node.Network.MAC = []netip.Prefix{netip.MustParsePrefix("10.0.0.5/8")}, mac

		problems, err := machine.Problems(cfg)
		require.NoError(t, err)
		require.Len(t, problems, 1)
		require.Contains(t, problems[0], want)
	}
}

func TestWatchWithdrawsReportOfLateDisk(t *testing.T) {
	machine, host, cfg := fixture(t)

	var reports []string

	pauses := 0
	watch := func() error {
		return machine.Watch(t.Context(), cfg, func(report string) error {
			reports = append(reports, report)

			return nil
		}, func(context.Context) error {
			if pauses++; pauses == 3 {
				host.devices[replica] = 1 << 30
			}

			return nil
		})
	}

	require.NoError(t, watch())
	require.Empty(t, reports, "a healthy node does not touch its card")

	delete(host.devices, replica)
	require.NoError(t, watch())
	require.Len(t, reports, 2)
	require.Contains(t, reports[0], replica+" does not exist")
	require.Empty(t, reports[1])
}
