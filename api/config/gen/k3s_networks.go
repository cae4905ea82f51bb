package gen

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"antler/api/config"
)

// k3sNetworkWarnings reports the first address of the cluster in k3s's pod network, and the first in its service
// network. k3s routes these networks itself, so its nodes may not reach such an address.
func (f *ClusterFile) k3sNetworkWarnings() config.Problems {
	var warnings config.Problems

	for _, network := range []struct{ name, key, fallback string }{
		{"pod", "cluster-cidr", "10.42.0.0/16"},
		{"service", "service-cidr", "10.43.0.0/16"},
	} {
		for _, prefix := range f.k3sNetworks(network.key, network.fallback) {
			if path, address := f.firstAddressIn(prefix); path != "" {
				warnings = append(warnings, config.Problem{
					Path:   path,
					Reason: fmt.Sprintf("%s is inside k3s's %s network %s, so k3s may misroute traffic to it", address, network.name, prefix),
					Hint:   fmt.Sprintf("before k3s first starts, set %s to an unused network in k3s.config of every server", network.key),
				})
			}
		}
	}

	return warnings
}

// k3sNetworks returns the networks that the first k3s server has in a setting, or else the fallback. Without a server
// it returns none, because agents take their networks from a server outside the cluster file.
func (f *ClusterFile) k3sNetworks(key, fallback string) []netip.Prefix {
	first := slices.IndexFunc(f.Nodes, func(n Node) bool { return n.K3s.Role == config.K3sServer })
	if first < 0 {
		return nil
	}

	// Validation reports settings that cannot be read.
	settings, _ := f.Nodes[first].K3s.Settings()

	values := settings[key]
	if len(values) == 0 {
		values = []string{fallback}
	}

	var networks []netip.Prefix

	for _, item := range sortedItems(values) {
		if prefix, err := netip.ParsePrefix(strings.TrimSpace(item)); err == nil {
			networks = append(networks, prefix)
		}
	}

	return networks
}

// firstAddressIn returns the first node or floating address in the network and its path, which is "" if there is none.
func (f *ClusterFile) firstAddressIn(network netip.Prefix) (string, netip.Addr) {
	inside := func(p netip.Prefix) bool { return network.Contains(p.Addr()) }

	for i, n := range f.Nodes {
		if network.Contains(n.Address) {
			return fmt.Sprintf("nodes[%d].address", i), n.Address
		}

		if j := slices.IndexFunc(n.Network.Addresses, inside); j >= 0 {
			return fmt.Sprintf("nodes[%d].network.addresses[%d]", i, j), n.Network.Addresses[j].Addr()
		}
	}

	if i := slices.IndexFunc(f.Floating, inside); i >= 0 {
		return fmt.Sprintf("floating[%d]", i), f.Floating[i].Addr()
	}

	return "", netip.Addr{}
}
