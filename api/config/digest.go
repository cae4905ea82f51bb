package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Digest identifies the cluster section, so that nodes can compare theirs. It ignores the order of lists, and whether
// a default is written out. Nodes of different versions compare digests, so the digest of an existing configuration
// must never change. It returns "" if the section cannot be encoded.
func (c Cluster) Digest() string {
	byText := func(a, b netip.Prefix) int { return cmp.Compare(a.String(), b.String()) }

	c.Floating = slices.SortedFunc(slices.Values(c.Floating), byText)
	c.Networks = slices.Compact(slices.SortedFunc(slices.Values(c.Networks), byText))
	c.Nodes = slices.SortedFunc(slices.Values(c.Nodes), func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })

	for i := range c.Nodes {
		c.Nodes[i].Roles = slices.Compact(slices.Sorted(slices.Values(c.Nodes[i].Roles)))
	}

	// The default engine is left out, as in the files of a release without the key.
	if c.Metadata.Replication == ReplicationDRBD {
		c.Metadata.Replication = ""
	}

	c.Metadata.Backup.Directory = c.Metadata.Backup.Dir()
	c.Kubernetes.KubeletDir = c.Kubernetes.KubeletRoot()
	c.Kubernetes.DeadNode.After = cmp.Or(c.Kubernetes.DeadNode.After, DefaultDeadAfter)

	raw, err := yaml.Marshal(c)
	if err != nil {
		return ""
	}

	sum := sha256.Sum256(raw)

	return hex.EncodeToString(sum[:8])
}
