package config

import (
	"fmt"
	"net/netip"
	"slices"
)

func (c Cluster) validateAddresses(p *Problems) {
	taken := map[netip.Addr]string{}

	for i, m := range c.Nodes {
		path := index("cluster.nodes", i) + ".address"

		if !m.Address.IsValid() {
			p.add(path, "is missing", "use the node's IPv4 address")

			continue
		}

		if !isRoutable(m.Address) {
			p.add(path, fmt.Sprintf("%s is not reachable from other nodes", formatAddr(m.Address)), "use the node's IPv4 address")

			continue
		}

		if !m.Address.Is4() && slices.ContainsFunc(m.Roles, func(r Role) bool { return r != RoleWitness }) {
			p.add(path, fmt.Sprintf("%s is an IPv6 address, but MooseFS supports only IPv4", m.Address), "use the node's IPv4 address; only a node with no role but witness may use IPv6")
		}

		if first, duplicate := taken[m.Address]; duplicate {
			p.add(path, fmt.Sprintf("%s is already the address of %s", m.Address, first), "use a unique value for each node")

			continue
		}

		taken[m.Address] = index("cluster.nodes", i)
	}

	c.validateFloating(p, taken)
	c.validateNetworks(p)
}

func (c Cluster) validateFloating(p *Problems, taken map[netip.Addr]string) {
	// Invalid entries are reported in the loop below.
	if !slices.ContainsFunc(c.Floating, func(floating netip.Prefix) bool { return !floating.IsValid() || floating.Addr().Is4() }) {
		p.add("cluster.floating", "has no IPv4 address, which clients need to reach the active master",
			"add a free address in your network with its prefix length, such as 192.168.1.250/24")
	}

	families := map[bool]int{}

	for i, floating := range c.Floating {
		path := index("cluster.floating", i)

		if !floating.IsValid() || !isRoutable(floating.Addr()) {
			p.add(path, "is not an address with a prefix length", "use, for example, 192.168.1.250/24")

			continue
		}

		if member, duplicate := taken[floating.Addr()]; duplicate {
			p.add(path, fmt.Sprintf("%s is the address of %s", floating.Addr(), member), "use a free address, because a floating address moves between nodes")
		}

		if first, duplicate := families[floating.Addr().Is4()]; duplicate {
			p.add(path, fmt.Sprintf("%s has the same address family as %s", floating, c.Floating[first]), "use at most one IPv4 and one IPv6 address")
		} else {
			families[floating.Addr().Is4()] = i
		}

		c.validateFloatingSubnet(p, path, floating)
	}
}

// validateFloatingSubnet rejects a floating address outside the metadata nodes' network, where it would be unreachable.
// It also rejects network and broadcast addresses.
func (c Cluster) validateFloatingSubnet(p *Problems, path string, floating netip.Prefix) {
	const reservedAddress = "is the network or broadcast address"

	if isNetworkOrBroadcast(floating, floating.Addr()) {
		p.add(path, fmt.Sprintf("%s %s", floating, reservedAddress), "use a free host address")
	}

	for i, m := range c.Nodes {
		if isNetworkOrBroadcast(floating, m.Address) {
			p.add(index("cluster.nodes", i)+".address", fmt.Sprintf("%s %s of %s", m.Address, reservedAddress, floating), "correct the address or the prefix length")
		}
	}

	for _, m := range c.WithRole(RoleMetadata) {
		if !isRoutable(m.Address) || m.Address.Is4() != floating.Addr().Is4() || floating.Masked().Contains(m.Address) {
			continue
		}

		p.add(path, fmt.Sprintf("%s is outside the network of %s (%s)", floating, m.Name, m.Address),
			"use a free address in the metadata nodes' network, with that network's prefix length")

		return
	}
}

func (c Cluster) validateNetworks(p *Problems) {
	if len(c.Networks) == 0 {
		p.add("cluster.networks", "is empty, so no client could mount", "list the networks of the nodes and clients, such as 192.168.1.0/24")

		return
	}

	valid := true

	for i, network := range c.Networks {
		path := index("cluster.networks", i)

		switch {
		case !network.IsValid():
			valid = false

			p.add(path, "is not a network", "use, for example, 192.168.1.0/24")
		case network != network.Masked():
			p.add(path, fmt.Sprintf("%s has host bits set", network), fmt.Sprintf("use %s", network.Masked()))
		}
	}

	if !valid {
		return
	}

	for i, m := range c.Nodes {
		// Only client nodes and metadata nodes mount MooseFS; the latter do so to manage volumes.
		if !m.Has(RoleClient) && !m.Has(RoleMetadata) || !isRoutable(m.Address) || !m.Address.Is4() || within(c.Networks, m.Address) {
			continue
		}

		p.add(index("cluster.nodes", i)+".address", fmt.Sprintf("%s is outside cluster.networks, so %s could not mount", m.Address, m.Name),
			"add its network to that list")
	}
}

// isNetworkOrBroadcast reports whether a is the first or last address of an IPv4 network, which no host may use.
func isNetworkOrBroadcast(network netip.Prefix, a netip.Addr) bool {
	if !a.Is4() || !network.Addr().Is4() || network.Bits() > 30 || !network.Masked().Contains(a) {
		return false
	}

	return a == network.Masked().Addr() || !network.Contains(a.Next())
}

// isRoutable reports whether other machines can reach the address and distinguish it from their own.
func isRoutable(a netip.Addr) bool {
	return a.IsValid() && !a.IsUnspecified() && !a.IsLoopback() && !a.IsMulticast() && !a.IsLinkLocalUnicast() && a.Zone() == "" && !a.Is4In6()
}

func within(networks []netip.Prefix, a netip.Addr) bool {
	for _, network := range networks {
		if network.Masked().Contains(a) {
			return true
		}
	}

	return false
}

func formatAddr(a netip.Addr) string {
	if !a.IsValid() {
		return `""`
	}

	return a.String()
}
