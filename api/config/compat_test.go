package config_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/config"
	"antler/api/constants"
)

func TestReleasedConfigurationKeysExist(t *testing.T) {
	compat.Superset(t, "node-keys.txt", compat.YAMLKeys(config.Config{}))
	compat.Superset(t, "client-keys.txt", compat.YAMLKeys(config.Client{}))
}

func TestReleasedNodeConfigurationLoads(t *testing.T) {
	// A fixed time, so that the test outlives the certificates.
	issued := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix

	n1, err := config.LoadFile(compat.Path("n1.yaml"), issued)
	require.NoError(t, err)
	require.Equal(t, 1, n1.Version)

	require.Equal(t, config.Cluster{
		Name: "home", ID: "7d1e7a52-3c0b-4f6e-9a41-5b8c2d9e0f13",
		Nodes: []config.Member{
			{Name: "n1", Address: addr("10.5.0.1"), Roles: []config.Role{
				config.RoleMetadata, config.RoleChunkserver, config.RoleMetalogger, config.RoleClient,
			}},
			{Name: "n2", Address: addr("10.5.0.2"), Roles: []config.Role{config.RoleMetadata, config.RoleChunkserver, config.RoleClient}},
			{Name: "n3", Address: addr("10.5.0.3"), Roles: []config.Role{config.RoleWitness, config.RoleChunkserver, config.RoleClient}},
		},
		Floating: []netip.Prefix{prefix("10.5.0.250/24"), prefix("fd00:5::250/64")},
		Networks: []netip.Prefix{prefix("10.5.0.0/24"), prefix("10.6.0.0/16"), prefix("fd00:5::/64")},
		Storage:  config.Storage{Copies: 3, TrashTime: 7200, Durability: config.DurabilityLoseSecondsOnPowerCut},
		Metadata: config.Metadata{
			AwaitRestore: true,
			Backup:       config.Backup{Directory: "/var/lib/antler/backups/hourly", Every: time.Hour, Keep: 24, Volume: "backups"},
		},
		Kubernetes: config.Kubernetes{
			Enabled: true, KubeletDir: "/var/lib/kubelet", MaxVolumes: 50, Kubeconfig: "/var/lib/antler/kubeconfig",
			DeadNode: config.DeadNode{Release: true, After: 90 * time.Second, Taint: true},
		},
		Password: "test-client-password", AdminPassword: "test-admin-password", ChunkserverSecret: "test-chunkserver-secret",
	}, n1.Cluster)

	require.Equal(t, config.Node{
		Name:    "n1",
		Replica: config.Replica{Device: "/dev/vdb"},
		Chunks:  []config.ChunkStore{{Device: "/dev/vdc"}, {Path: "/var/lib/antler/chunks/extra"}},
		Network: config.Network{
			MAC: "52:54:00:00:00:01", Addresses: []netip.Prefix{prefix("10.5.0.1/24"), prefix("fd00:5::1/64")},
			Gateway: addr("10.5.0.254"), DNS: []netip.Addr{addr("10.5.0.53")}, NTP: []string{"time.example.org"},
		},
		K3s:   config.K3s{Role: config.K3sAgent, Server: "https://10.5.0.2:6443", Token: "test-k3s-token-0123456789"},
		Debug: config.Debug{ConsoleShell: true},
	}, n1.Node)

	n2, err := config.LoadFile(compat.Path("n2.yaml"), issued)
	require.NoError(t, err)
	require.Equal(t, config.Network{Interface: "eth0", DHCP: true, DNS: []netip.Addr{addr("10.5.0.53")}}, n2.Node.Network)
	require.Equal(t, config.K3sServer, n2.Node.K3s.Role)
}

func TestReleasedClientConfigurationLoads(t *testing.T) {
	for name, organization := range map[string]string{"admin": config.OrganizationAdmin, "reader": config.OrganizationReader} {
		client, err := config.LoadClient(compat.Path(name + ".yaml"))
		require.NoError(t, err)
		require.Equal(t, "home", client.Cluster)
		require.Equal(t, []config.Endpoint{
			{Node: "n1", Address: "10.5.0.1:9440"}, {Node: "n2", Address: "10.5.0.2:9440"}, {Node: "n3", Address: "10.5.0.3:9440"},
		}, client.Endpoints)

		pair, _, err := client.TLSCertificate()
		require.NoError(t, err)
		require.Equal(t, name, pair.Leaf.Subject.CommonName)
		require.Equal(t, []string{organization}, pair.Leaf.Subject.Organization)
	}
}

func TestReleasedPathsAndPortsAreUnchanged(t *testing.T) {
	require.Equal(t, "/etc/antler/config.yaml", config.DefaultPath)
	require.Equal(t, "antler.config", config.KernelParameter)
	require.Equal(t, "/var/lib/antler", constants.StateDir)
	require.Equal(t, "/var/lib/antler/meta/replica", constants.MetadataPath)
	require.Equal(t, "/var/lib/antler/backups", config.DefaultBackupDir)
	require.Equal(t, "/run/antler", constants.RunDir)
	require.Equal(t, "/run/antler/mounts", constants.VolumeMountRecords)
	require.Equal(t, "/run/antler/serving/lease", constants.LeasePath)
	require.Equal(t, "/run/antler/antlerd.sock", constants.APISocket)

	require.Equal(t, []int{9440, 9441, 9442, 7789, 8},
		[]int{constants.APIPort, constants.RaftPort, constants.MetricsPort, constants.ReplicationPort, constants.ReplicationPortCount})
}
