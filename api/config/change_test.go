package config

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNeedsReboot(t *testing.T) {
	base := func() *Config {
		return &Config{
			Cluster: Cluster{Nodes: []Member{{Name: "n1", Roles: []Role{RoleMetadata}}, {Name: "n2", Roles: []Role{RoleWitness}}}},
			Node:    Node{Name: "n1", Replica: Replica{Device: "/dev/vdb"}},
		}
	}

	for _, c := range []struct {
		name    string
		change  func(*Config)
		reboots bool
	}{
		{"another node's address", func(c *Config) { c.Cluster.Nodes[1].Address = netip.MustParseAddr("10.0.0.2") }, false},
		{"this node's cluster address", func(c *Config) { c.Cluster.Nodes[0].Address = netip.MustParseAddr("10.0.0.1") }, false},
		{"new member", func(c *Config) { c.Cluster.Nodes = append(c.Cluster.Nodes, Member{Name: "n3"}) }, false},
		{"certificate", func(c *Config) { c.PKI.Cert = "new" }, false},
		{"followers", func(c *Config) { c.Cluster.Metadata.DisableFollowers = true }, false},
		{"chunk store", func(c *Config) { c.Node.Chunks = []ChunkStore{{Device: "/dev/vdc"}} }, false},
		{"chunkserver role", func(c *Config) { c.Cluster.Nodes[0].Roles = []Role{RoleMetadata, RoleChunkserver} }, false},
		{"this node's roles", func(c *Config) { c.Cluster.Nodes[0].Roles = []Role{RoleWitness} }, true},
		{"replica device", func(c *Config) { c.Node.Replica.Device = "/dev/vdc" }, true},
		{"network", func(c *Config) { c.Node.Network.MAC = "52:54:00:00:00:01" }, true},
		{"floating address", func(c *Config) { c.Cluster.Floating = []netip.Prefix{netip.MustParsePrefix("10.0.0.9/24")} }, true},
	} {
		next := base()
		c.change(next)

		require.Equal(t, c.reboots, base().NeedsReboot(next), c.name)
		require.False(t, base().Equal(next), c.name)
	}

	require.True(t, base().Equal(base()))
}
