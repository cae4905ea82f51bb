package config_test

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/siderolabs/go-procfs/procfs"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
)

func TestLoadFillsInDefaults(t *testing.T) {
	cfg, err := config.Load([]byte("cluster: {storage: {trashTime: 0}}"))
	require.NoError(t, err)
	require.Equal(t, config.Storage{Copies: 2, TrashTime: 0, Durability: config.DurabilitySafe}, cfg.Cluster.Storage)
}

func TestLoadFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")

	_, err := config.LoadFile(path, now())
	require.ErrorIs(t, err, fs.ErrNotExist)

	raw, err := yaml.Marshal(node(t))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, raw, 0o600))

	cfg, err := config.LoadFile(path, now())
	require.NoError(t, err)
	require.Equal(t, "n1", cfg.Node.Name)

	// A truncated file is rejected, wherever it ends.
	for size := range len(raw) / 97 {
		require.NoError(t, os.WriteFile(path, raw[:size*97], 0o600))

		_, err = config.LoadFile(path, now())
		require.ErrorContains(t, err, path)
	}
}

func TestPathPrefersKernelCommandLine(t *testing.T) {
	cmdline := procfs.NewCmdline("root=/dev/vda2 antler.config=/boot/other.yaml quiet")

	require.Equal(t, "/boot/other.yaml", config.Path("/etc/given.yaml", cmdline))
	require.Equal(t, "/etc/given.yaml", config.Path("/etc/given.yaml", procfs.NewCmdline("quiet")))
	require.Equal(t, config.DefaultPath, config.Path("", nil))
}

type fakeHost struct {
	networks []netip.Prefix
	sizes    map[string]int64
	err      error
}

func (h fakeHost) Networks() ([]netip.Prefix, error) { return h.networks, h.err }

func (h fakeHost) DeviceSize(path string) (int64, error) {
	size, found := h.sizes[path]
	if !found {
		return 0, fs.ErrNotExist
	}

	return size, nil
}

func TestValidateLocal(t *testing.T) {
	cfg := node(t)
	good := fakeHost{networks: prefixes("10.5.0.1/24"), sizes: map[string]int64{"/dev/vdb": 128 << 20, "/dev/vdc": 1 << 30}}
	require.NoError(t, config.ValidateLocal(cfg, good))

	bad := fakeHost{networks: prefixes("192.168.0.1/24"), sizes: map[string]int64{"/dev/vdb": 100 << 20}}
	require.Equal(t, []string{
		"node.replica.device: /dev/vdb is too small (100 MiB): use a device of at least 128 MiB",
		"cluster.floating[0]: 10.5.0.250/24 is outside every local network [192.168.0.1/24]: " +
			"use a free address in one of them, or give this host an address in its network",
		"node.chunks[0].device: /dev/vdc does not exist: connect the disk, or correct the path",
	}, problems(t, config.ValidateLocal(cfg, bad)))

	require.ErrorContains(t, config.ValidateLocal(cfg, fakeHost{err: errors.New("netlink failed")}), "netlink failed")
}

func TestDeviceSizeRequiresBlockDevice(t *testing.T) {
	_, err := config.LocalHost{}.DeviceSize("/dev/null")
	require.EqualError(t, err, "/dev/null is not a block device")

	_, err = config.LocalHost{}.DeviceSize("/dev/antler-does-not-exist")
	require.ErrorIs(t, err, fs.ErrNotExist)
}
