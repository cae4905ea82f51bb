package gen

import (
	"fmt"
	"net/netip"
	"strings"

	"antler/api/config"
)

// placeholderToken stands for the token in docs/install/k3s.md.
const placeholderToken = "YOUR-TOKEN"

// k3sWarnings returns the k3s settings that are unsafe, or work only with files that the operator has written on the
// node. They are not errors, because a cluster that has them must still be able to renew its certificates.
func (f *ClusterFile) k3sWarnings() config.Problems {
	var warnings config.Problems

	members := map[netip.Addr]bool{}
	for _, n := range f.Nodes {
		members[n.Address] = n.Address.IsValid()
	}

	lastSeparate := ""

	servers := f.ownK3sServers()
	if f.hasSeparateK3sServers() {
		lastSeparate = servers[len(servers)-1]
	}

	for i, n := range f.Nodes {
		if !n.K3s.Enabled() {
			continue
		}

		warn := func(key, reason, hint string) {
			warnings = append(warnings, config.Problem{Path: fmt.Sprintf("nodes[%d].%s", i, key), Reason: reason, Hint: hint})
		}

		if strings.EqualFold(n.K3s.Token, placeholderToken) {
			warn("k3s.token", "is the guide's placeholder, so anyone who reaches a server can join the Kubernetes cluster",
				"use the same long random string on all nodes; on a running cluster, run `k3s token rotate` first")
		}

		// Validation covers DHCP, and reports settings that cannot be read.
		static := n.Network.Configured() && !n.Network.DHCP
		settings, _ := n.K3s.Settings()

		if static && len(n.Network.DNS) == 0 && n.K3s.Registries == "" {
			warn("network.dns", "is not set, so k3s cannot pull images unless a mirror is configured on the node",
				"use, for example, dns: [192.168.1.1], or give a mirror's address in k3s.registries")
		}

		// flannel uses the interface of the default route (k3s, LookupExtInterface in pkg/agent/flannel).
		if static && !n.Network.Gateway.IsValid() && settings["flannel-iface"] == nil {
			warn("network.gateway", "is not set, so the pod network of k3s does not start unless its interface is configured on the node",
				"use, for example, gateway: 192.168.1.1, or set flannel-iface in k3s.config")
		}

		if lastSeparate != "" && n.Name == lastSeparate {
			warn("k3s.role", fmt.Sprintf("makes %d k3s servers that each start a separate Kubernetes cluster, unless a config.yaml on the nodes connects them", len(servers)),
				"for one cluster with embedded etcd, use three or five servers with the same token")
		}

		if n.K3s.Role == config.K3sServer && members[serverAddress(n.K3s.Server)] {
			warn("k3s.server", "names a node of this cluster, so this server cannot join unless that node already runs etcd (cluster-init)",
				"in a new cluster, remove it; three servers with the same token find each other")
		}
	}

	return warnings
}
