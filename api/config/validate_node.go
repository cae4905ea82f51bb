package config

import (
	"fmt"
	"net"
	posix "path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"antler/api/constants"
)

func (c *Config) validateNode(p *Problems) {
	self, known := c.Cluster.Member(c.Node.Name)
	if !known {
		p.add("node.name", fmt.Sprintf("%q is not a member of the cluster (%s)", c.Node.Name, joinNames(c.Cluster.Nodes)), genHint)

		return
	}

	if c.Cluster.Replication() == ReplicationRaft {
		c.validateReplicaPath(p, self)
	} else {
		c.Node.validateReplica(p, self)
	}

	c.Node.validateChunks(p, self)
	c.validateImports(p)
	c.Node.USB.validate(p)
	c.Node.Network.validate(p, self)
	c.validateK3s(p)
	c.Node.validateDNS(p)
	c.validateNodeFloating(p, self)
}

func (n Node) validateReplica(p *Problems, self Member) {
	const path = "node.replica.device"

	device := n.Replica.Device

	switch {
	case n.Replica.Path != "":
		p.add("node.replica.path", "is not used by drbd replication, which keeps the metadata on a device", "use replica.device, or "+raftHint)
	case self.Has(RoleMetadata) && device == "":
		p.add(path, fmt.Sprintf("%s has the role metadata but no replica device", self.Name),
			fmt.Sprintf("specify an unused disk or partition of at least %d MiB, or %s", MinReplicaSize>>20, raftHint))
	case !self.Has(RoleMetadata) && device != "":
		p.add(path, fmt.Sprintf("%s does not have the role metadata and needs no replica", self.Name), "remove the replica, or add the role")
	case device != "" && !isDevice(device):
		p.add(path, fmt.Sprintf("%q is not a device path", device), "use a stable path, such as /dev/disk/by-id/... or /dev/vdb")
	}
}

func (n Node) validateChunks(p *Problems, self Member) {
	const path = "node.chunks"

	switch {
	case self.Has(RoleChunkserver) && len(n.Chunks) == 0:
		p.add(path, fmt.Sprintf("%s has the role chunkserver but no chunk store", self.Name), "add a device or a path")
	case !self.Has(RoleChunkserver) && len(n.Chunks) > 0:
		p.add(path, fmt.Sprintf("%s does not have the role chunkserver", self.Name), "remove the chunk stores, or add the role")
	}

	taken := map[string]string{n.Replica.Device: "node.replica.device"}
	locations := []string{n.Replica.Device}

	for i, store := range n.Chunks {
		at := index(path, i)

		location := store.Device + store.Path

		switch {
		case (store.Device == "") == (store.Path == ""):
			p.add(at, "needs exactly one of device and path", "set one of them")

			continue
		case store.Device != "" && !isDevice(store.Device):
			p.add(at+".device", fmt.Sprintf("%q is not a device path", store.Device), "use a stable path, such as /dev/disk/by-id/... or /dev/vdc")
		case store.Path != "" && !isPath(store.Path):
			p.add(at+".path", fmt.Sprintf("%q is not a clean absolute path", store.Path), "use, for example, "+constants.ChunksDir)
		case strings.HasPrefix(store.Path+"/", constants.StateDir+"/") && !strings.HasPrefix(store.Path+"/", constants.ChunksDir+"/"):
			p.add(at+".path", store.Path+" is reserved for antlerd", "use "+constants.ChunksDir+" or a directory below it")
		}

		for _, first := range locations {
			switch {
			case location == first:
				p.add(at, fmt.Sprintf("%s is already used by %s", location, taken[first]), "use each device or path only once")
			case isPartition(first, location) || isPartition(location, first):
				p.add(at, fmt.Sprintf("%s and %s (%s) are a disk and one of its partitions", location, first, taken[first]), "use separate partitions")
			}
		}

		if taken[location] == "" {
			locations = append(locations, location)
		}

		taken[location] = at
	}
}

// isPartition reports whether part is a partition of disk, judging by their names.
func isPartition(disk, part string) bool {
	number, hasPrefix := strings.CutPrefix(part, disk)
	if !hasPrefix || !isDevice(disk) {
		return false
	}

	separator := ""

	switch {
	case strings.HasPrefix(disk, "/dev/disk/"):
		separator = "-part"
	case unicode.IsDigit(rune(disk[len(disk)-1])):
		separator = "p"
	}

	number, hasSeparator := strings.CutPrefix(number, separator)
	_, err := strconv.ParseUint(number, 10, 8)

	return hasSeparator && err == nil
}

func (n Network) validate(p *Problems, self Member) {
	const path = "node.network"

	if !n.Configured() {
		return
	}

	if n.MAC != "" && n.Interface != "" {
		p.add(path, "has both mac and interface", "remove one")
	}

	if _, err := net.ParseMAC(n.MAC); n.MAC != "" && err != nil {
		p.add(path+".mac", fmt.Sprintf("%q is not a MAC address", n.MAC), "use, for example, 52:54:00:12:34:56")
	}

	if len(n.Interface) > 15 || strings.ContainsAny(n.Interface, " /\n") {
		p.add(path+".interface", fmt.Sprintf("%q is not a valid interface name", n.Interface), "use, for example, end0")
	}

	for i, server := range n.NTP {
		// The value is written unquoted into a systemd-networkd file.
		if server == "" || strings.ContainsFunc(server, func(r rune) bool {
			return !strings.ContainsRune(".-:", r) && !unicode.IsLetter(r) && !unicode.IsDigit(r)
		}) {
			p.add(index(path+".ntp", i), fmt.Sprintf("%q is not the address or name of a server", server), "use, for example, 192.168.1.1")
		}
	}

	n.validateAddresses(p, path, self)
}

// validateDNS requires name servers if k3s runs on a node that uses DHCP, as a node without network settings does. k3s
// must resolve the names of registries, but the image has no resolver, and systemd-networkd does not pass on the name
// servers that it receives by DHCP.
func (n Node) validateDNS(p *Problems) {
	if n.K3s.Enabled() && len(n.Network.DNS) == 0 && (n.Network.DHCP || !n.Network.Configured()) {
		p.add("node.network.dns", "is required for k3s, because name servers from DHCP are ignored", "use, for example, network: {dhcp: true, dns: [192.168.1.1]}")
	}
}

func (n Network) validateAddresses(p *Problems, path string, self Member) {
	if !n.DHCP && len(n.Addresses) == 0 {
		p.add(path+".addresses", "is empty", "add an address with its prefix length, or set dhcp: true")
	}

	own := false

	for i, address := range n.Addresses {
		if !address.IsValid() || address.Addr().IsUnspecified() {
			p.add(index(path+".addresses", i), "is not an address with a prefix length", "use, for example, 192.168.1.11/24")
		}

		own = own || address.Addr() == self.Address
	}

	if !n.DHCP && len(n.Addresses) > 0 && !own {
		p.add(path+".addresses", fmt.Sprintf("does not include the cluster address of %s, %s", self.Name, formatAddr(self.Address)), "add it")
	}

	if n.Gateway.IsValid() && len(n.Addresses) > 0 && !within(n.Addresses, n.Gateway) && !n.Gateway.IsLinkLocalUnicast() {
		p.add(path+".gateway", fmt.Sprintf("%s is outside the networks of the addresses", n.Gateway), "correct the gateway or the prefix length")
	}
}

// validateNodeFloating checks the floating addresses against the node's static network. A floating address of the same
// family as the node's address has already been checked by validateFloatingSubnet.
func (c *Config) validateNodeFloating(p *Problems, self Member) {
	for i, floating := range c.Cluster.Floating {
		if floating.Addr() == c.Node.Network.Gateway || slices.Contains(c.Node.Network.DNS, floating.Addr()) {
			p.add(index("cluster.floating", i), fmt.Sprintf("%s is the gateway or a name server of %s", floating.Addr(), self.Name), "use a free address")
		}
	}

	if !self.Has(RoleMetadata) || len(c.Node.Network.Addresses) == 0 || c.Node.Network.DHCP {
		return
	}

	for i, floating := range c.Cluster.Floating {
		if floating.IsValid() && floating.Addr().Is4() != self.Address.Is4() && !within(c.Node.Network.Addresses, floating.Addr()) {
			p.add(index("cluster.floating", i), fmt.Sprintf("%s is outside every network of %s", floating, self.Name),
				"use a free address in a network that the metadata nodes share")
		}
	}
}

func isDevice(path string) bool { return strings.HasPrefix(path, "/dev/") && isPath(path) }

func isPath(path string) bool {
	return posix.IsAbs(path) && posix.Clean(path) == path && path != "/" && !strings.ContainsAny(path, " \t\n")
}
