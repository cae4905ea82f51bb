package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
)

// TestNewFilesAreCheckedStrictly applies settings that release 3c1fa3d accepted. A node that has them must still start,
// but a new or changed file must not contain them.
func TestNewFilesAreCheckedStrictly(t *testing.T) {
	const (
		static = "node: {network: {addresses: [10.5.0.1/24], "
		backup = "cluster: {metadata: {backup: {every: 1h, keep: 1, directory: "
	)

	base := node(t)

	for settings, want := range map[string]string{
		"cluster: {storage: {trashTime: 65536h}}":                        "more than MooseFS can store: use at most 65535h",
		backup + "/dev/shm/b}}}":                                         "is in memory",
		backup + "/etc/b}}}":                                             "belongs to the system",
		backup + "/srv/b}}}":                                             "is read-only on the appliance image",
		"node: {chunks: {path: /run/c}}":                                 "is in memory",
		"node: {chunks: {path: /dev/sda}}":                               "write device: instead of path:",
		"node: {chunks: {path: /var}}":                                   "is a system directory",
		"node: {chunks: {path: /var/lib/rancher/k3s}}":                   "belongs to the system",
		"node: {chunks: {path: /mnt/c}}":                                 "is read-only on the appliance image",
		"node: {chunks: {device: /dev/zram0}}":                           "is in memory",
		"node: {replica: {device: /dev/null}}":                           "is not a disk",
		"node: {replica: {device: /dev/disk/by-partlabel/antler-state}}": "holds the node's own system",
		static + "interface: wlan0}}":                                    "no Wi-Fi",
		static + "interface: eth0.10}}":                                  "no VLANs",
		static + "interface: bond0}}":                                    "no VLANs, bonds",
		static + "interface: 'eth0:1'}}":                                 "not the name of a wired port",
		static + "mac: 'ff:ff:ff:ff:ff:ff'}}":                            "multicast",
		static + "gateway: 10.5.0.1}}":                                   "not the address of another host",
		static + "gateway: 169.254.0.1}}":                                "outside the networks",
		static + "gateway: 'fe80::1%eth0'}}":                             "use fe80::1",
		static + "dns: 127.0.0.53}}":                                     "runs no name server",
		static + "ntp: pool.ntp.org}}":                                   "without a name server",
		static + "ntp: '10.5.0.9:123'}}":                                 "without a port",
		"node: {network: {addresses: [10.5.0.1/32]}}":                    "use the prefix length /24",
		"node: {network: {addresses: [10.5.0.1/24, 10.5.0.2/24]}}":       "is the address of n2",
		"node: {network: {addresses: [10.5.0.1/24, 10.6.0.0/24]}}":       "not the address of a host",
		"node: {network: {dhcp: true, addresses: [10.5.0.250/24]}}":      "is the floating address",
		"node: {network: {dhcp: true, addresses: [10.9.0.1/24]}}":        "",
		"node: {chunks: {path: /var/mnt/disk}}":                          "",
		static + "interface: 'e*', dns: 10.5.0.9, ntp: pool.ntp.org}}":   "",
		static + "interface: enx00e04c680001, gateway: 'fe80::1'}}":      "",
		"cluster: {storage: {trashTime: 65535h}}":                        "",
	} {
		t.Run(settings, func(t *testing.T) {
			cfg := *base
			require.NoError(t, config.Decode([]byte(settings), &cfg))

			raw, err := yaml.Marshal(cfg)
			require.NoError(t, err)
			require.NoError(t, cfg.ValidateForImage(raw, &cfg, now()))

			err = cfg.ValidateForImage(raw, base, now())
			if want == "" {
				require.NoError(t, err)

				return
			}

			got := problems(t, err)
			require.Len(t, got, 1)
			require.Regexp(t, `^line \d+: `, got[0])
			require.Contains(t, got[0], want)
		})
	}
}

func TestOtherSystemsMayKeepChunksOutsideVar(t *testing.T) {
	cfg := node(t)
	cfg.Node.Chunks = []config.ChunkStore{{Path: "/srv/chunks"}}
	require.NoError(t, cfg.ValidateNew(now()))

	cfg.Node.Network.DHCP = true
	require.ErrorContains(t, cfg.ValidateNew(now()), "read-only on the appliance image")
}

func TestLoadReadsNumbersAsReleased(t *testing.T) {
	raw, err := yaml.Marshal(node(t))
	require.NoError(t, err)

	raw = []byte(strings.NewReplacer("copies: 2", "copies: 1.9", "trashTime: 86400", "trashTime: 010").Replace(string(raw)))

	cfg, err := config.Load(raw)
	require.NoError(t, err)
	require.Equal(t, config.Storage{Copies: 1, TrashTime: 8, Durability: config.DurabilitySafe}, cfg.Cluster.Storage)
	require.NoError(t, cfg.ValidateForImage(raw, cfg, now()))
	require.Len(t, problems(t, cfg.ValidateForImage(raw, nil, now())), 2)
}
