package config

import (
	"bytes"

	"go.yaml.in/yaml/v3"
)

// Equal reports whether both say the same.
func (c *Config) Equal(other *Config) bool {
	mine, err := yaml.Marshal(c)
	theirs, otherErr := yaml.Marshal(other)

	return err == nil && otherErr == nil && bytes.Equal(mine, theirs)
}

// NeedsRestart reports whether the whole machine has to start anew for the next
// configuration. A new antlerd alone takes over who the other nodes are and where, this
// node's certificate, and how often the metadata is backed up; all else is read by other
// programs as well, or is in use.
func (c *Config) NeedsRestart(next *Config) bool {
	return !c.withoutWhatIsLive().Equal(next.withoutWhatIsLive())
}

func (c *Config) withoutWhatIsLive() *Config {
	rest := *c
	rest.PKI = PKI{}
	rest.Cluster.Metadata.Backup = Backup{}
	rest.Cluster.Nodes = []Member{{Name: c.Node.Name, Roles: c.Self().Roles}}

	return &rest
}
