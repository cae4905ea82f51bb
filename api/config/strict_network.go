package config

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
)

var (
	// interfaceName also allows the shell patterns that systemd-networkd matches (systemd.network(5), Name=).
	interfaceName = regexp.MustCompile(`^[\w.*?!\[\]-]*$`)
	wifiInterface = regexp.MustCompile(`^(wl|ww|wifi)`)
	// virtualInterface matches the usual names of interfaces that exist only if something creates them.
	virtualInterface = regexp.MustCompile(`\.\d+$|^(vlan|bond|team|br|vmbr|wg|tun|tap|tailscale|zt)`)
	hostName         = regexp.MustCompile(`^([A-Za-z0-9-]+\.)*[A-Za-z0-9-]*[A-Za-z][A-Za-z0-9-]*\.?$`)
)

// checkNetwork rejects the settings that the image would write to systemd-networkd's unit without effect.
func (c *Config) checkNetwork(p *Problems) {
	n := c.Node.Network
	if !n.Configured() {
		return
	}

	n.checkPort(p)
	c.checkStaticAddresses(p)
	n.checkGateway(p)
	n.checkServers(p)
}

func (n Network) checkPort(p *Problems) {
	const path = "node.network.interface"

	switch name := n.Interface; {
	case !interfaceName.MatchString(name) || name == "lo":
		p.add(path, fmt.Sprintf("%q is not the name of a wired port", name), "use, for example, end0")
	case wifiInterface.MatchString(name):
		p.add(path, name+" is a wireless interface", wifiHint)
	case virtualInterface.MatchString(name):
		p.add(path, name+" is a virtual interface", virtualHint)
	}

	if mac, err := net.ParseMAC(n.MAC); err == nil && (mac[0]&1 != 0 || slices.Max(mac) == 0) {
		p.add("node.network.mac", n.MAC+" is a multicast or null address, which no port has", "use the port's own address")
	}
}

func (c *Config) checkStaticAddresses(p *Problems) {
	const path = "node.network.addresses"

	n, self := c.Node.Network, c.Self()

	for i, prefix := range n.Addresses {
		address := prefix.Addr()
		owner := slices.IndexFunc(c.Cluster.Nodes, func(m Member) bool { return m.Address == address && m.Name != self.Name })

		switch {
		case slices.ContainsFunc(c.Cluster.Floating, func(floating netip.Prefix) bool { return floating.Addr() == address }):
			p.add(index(path, i), fmt.Sprintf("%s is the floating address, so this node would keep it after a failover", address), "remove it: antlerd assigns it to the active node")
		case owner >= 0:
			p.add(index(path, i), fmt.Sprintf("%s is the address of %s", address, c.Cluster.Nodes[owner].Name), "use a unique value for each node")
		case address.IsLoopback() || address.IsMulticast() || address.Is4In6() || prefix.Bits() == 0 || isNetworkOrBroadcast(prefix, address):
			p.add(index(path, i), fmt.Sprintf("%s is not the address of a host in a network", prefix), "use, for example, 192.168.1.11/24")
		}
	}

	// The unit sets IPv6AcceptRA=no, which also leaves DHCPv6 off.
	if self.Address.Is6() && !slices.ContainsFunc(n.Addresses, func(prefix netip.Prefix) bool { return prefix.Addr() == self.Address }) {
		p.add(path, fmt.Sprintf("does not include %s, and dhcp obtains IPv4 addresses only", self.Address), "add it with its prefix length")
	}

	for _, floating := range c.Cluster.Floating {
		if self.Has(RoleMetadata) && !n.DHCP && !within(n.Addresses, floating.Addr()) {
			p.add(path, fmt.Sprintf("has no network that contains the floating address %s, so this node could not hold it", floating.Addr()),
				fmt.Sprintf("use the prefix length /%d", floating.Bits()))
		}
	}
}

func (n Network) checkGateway(p *Problems) {
	const path = "node.network.gateway"

	gateway := n.Gateway
	unusable := func(prefix netip.Prefix) bool {
		return prefix.Addr() == gateway || isNetworkOrBroadcast(prefix, gateway)
	}

	switch {
	case !gateway.IsValid():
	case gateway.Zone() != "":
		p.add(path, fmt.Sprintf("%s names an interface", gateway), fmt.Sprintf("use %s", gateway.WithZone("")))
	case gateway.IsUnspecified() || gateway.IsLoopback() || gateway.IsMulticast() || slices.ContainsFunc(n.Addresses, unusable):
		p.add(path, fmt.Sprintf("%s is not the address of another host", gateway), "use the router's address, or omit the key")
	case gateway.Is4() && !n.DHCP && !within(n.Addresses, gateway):
		p.add(path, fmt.Sprintf("%s is outside the networks of the addresses", gateway), "correct the gateway or the prefix length")
	}
}

func (n Network) checkServers(p *Problems) {
	for i, server := range n.DNS {
		if !server.IsValid() || server.IsUnspecified() || server.IsLoopback() || server.IsMulticast() {
			p.add(index("node.network.dns", i), formatAddr(server)+" is not the address of another host, and the image runs no name server", "use, for example, the router's address")
		}
	}

	for i, server := range n.NTP {
		_, err := netip.ParseAddr(server)

		switch path := index("node.network.ntp", i); {
		case err == nil:
		case !hostName.MatchString(server):
			p.add(path, fmt.Sprintf("%q is not the address or name of a server", server), "use, for example, 192.168.1.1, without a port")
		case len(n.DNS) == 0:
			p.add(path, server+" cannot be resolved without a name server", "set dns, or use the server's address")
		}
	}
}
