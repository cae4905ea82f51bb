package config

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Equal reports whether both configurations encode to the same YAML.
func (c *Config) Equal(other *Config) bool {
	mine, err := yaml.Marshal(c)
	theirs, otherErr := yaml.Marshal(other)

	return err == nil && otherErr == nil && bytes.Equal(mine, theirs)
}

// NeedsReboot reports whether applying next requires a reboot. Restarting antlerd is enough for changes to the other
// members, node addresses, this node's certificates, its chunk stores and chunkserver role, and the backup, follower and
// stale pod settings. All other settings are in use, or are also read by other programs.
func (c *Config) NeedsReboot(next *Config) bool {
	return c.ReplicaLocation() != next.ReplicaLocation() || !c.withoutReloadable().Equal(next.withoutReloadable())
}

// withoutReloadable returns a copy without the settings that a restart of antlerd applies.
func (c *Config) withoutReloadable() *Config {
	rest := *c
	rest.PKI = PKI{}
	rest.Cluster.Metadata.Replication = c.Cluster.Replication()
	rest.Cluster.Metadata.Backup = Backup{}
	rest.Cluster.Metadata.DisableFollowers = false
	rest.Cluster.Kubernetes.RestartStalePods = false
	rest.Node.Chunks = nil

	// kubelet reserves memory for each role.
	roles := slices.DeleteFunc(slices.Clone(c.Self().Roles), func(r Role) bool { return r == RoleChunkserver && !c.Node.K3s.Enabled() })
	rest.Cluster.Nodes = []Member{{Name: c.Node.Name, Roles: roles}}

	return &rest
}
