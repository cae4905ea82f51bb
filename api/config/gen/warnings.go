package gen

import (
	"fmt"
	"net/netip"

	"antler/api/config"
)

const (
	// A site's network has at least these prefix lengths. A shorter one is usually a typing error, such as /2 for /24.
	minSiteBitsIPv4 = 16
	minSiteBitsIPv6 = 48
	// maxNameServers is MAXNS of resolv.conf(5).
	maxNameServers = 3
)

// Warnings returns the settings that are valid but probably not intended, at most config.MaxProblems of them.
func (f *ClusterFile) Warnings() config.Problems {
	var warnings config.Problems

	if f.source != nil {
		warnings = append(warnings, f.source.Warnings...)
	}

	// Without the key networks, the other prefixes decide who may mount.
	if len(f.Networks) > 0 {
		warnings = append(warnings, widePrefixes("networks", f.Networks, "list only the networks of the nodes and clients")...)
	} else {
		const hint = "correct the prefix length, or list the networks that may mount in the key networks"

		warnings = append(warnings, widePrefixes("floating", f.Floating, hint)...)

		for i, n := range f.Nodes {
			warnings = append(warnings, widePrefixes(fmt.Sprintf("nodes[%d].network.addresses", i), n.Network.Addresses, hint)...)
		}
	}

	for i, n := range f.Nodes {
		if len(n.Network.DNS) > maxNameServers {
			warnings = append(warnings, config.Problem{
				Path: fmt.Sprintf("nodes[%d].network.dns", i), Reason: fmt.Sprintf("only the first %d name servers are used", maxNameServers), Hint: "remove the others",
			})
		}
	}

	warnings = append(warnings, f.replicationWarnings()...)
	warnings = append(warnings, f.k3sNetworkWarnings()...)
	warnings = append(warnings, f.k3sWarnings()...)

	return f.source.Locate(warnings[:min(len(warnings), config.MaxProblems)])
}

// replicationWarnings warns of a cluster that could fail over, but has one metadata node. The drbd engine rejects it.
func (f *ClusterFile) replicationWarnings() config.Problems {
	metadata := config.Cluster{Nodes: f.members()}.WithRole(config.RoleMetadata)
	if f.Metadata.Replication != config.ReplicationRaft || len(metadata) != 1 || len(f.Nodes) == 1 {
		return nil
	}

	return config.Problems{{
		Path: "nodes", Reason: "only " + metadata[0].Name + " has the role metadata, so failover is impossible", Hint: "give the role to three nodes",
	}}
}

func widePrefixes(path string, prefixes []netip.Prefix, hint string) config.Problems {
	var warnings config.Problems

	for i, prefix := range prefixes {
		if !prefix.IsValid() || prefix.Addr().Is4() && prefix.Bits() >= minSiteBitsIPv4 || prefix.Bits() >= minSiteBitsIPv6 {
			continue
		}

		warnings = append(warnings, config.Problem{
			Path: fmt.Sprintf("%s[%d]", path, i),
			Reason: fmt.Sprintf("%s lets every host from %s to %s mount the file system, if it has the password",
				prefix, prefix.Masked().Addr(), lastAddress(prefix)),
			Hint: hint,
		})
	}

	return warnings
}

func lastAddress(prefix netip.Prefix) netip.Addr {
	raw := prefix.Addr().AsSlice()

	for bit := prefix.Bits(); bit < 8*len(raw); bit++ {
		raw[bit/8] |= 0x80 >> (bit % 8)
	}

	last, _ := netip.AddrFromSlice(raw)

	return last
}
