package gen

import (
	"net/netip"

	"antler/api/config"
)

// Talos selects the addresses of kubelet and etcd from the node's addresses, and selects again whenever those change.
// By default it takes the lowest. A floating address below the nodes' own would therefore become the active node's
// address in Kubernetes, and after a failover etcd would find two members at one address.
//
// The subnet filters in this file exclude the floating addresses. An entry is a network, or an exclusion if it starts
// with "!". An exclusion applies to all entries before it, so it also works when Talos appends the patch to an
// existing list.

// talosAllSubnets allows kubelet any address, because a node's Kubernetes network may differ from its MooseFS network
// and may be dual-stack. Talos does not support a filter that has only exclusions.
var talosAllSubnets = []string{"0.0.0.0/0", "::/0"}

type talosKubelet struct {
	NodeIP struct {
		ValidSubnets []string `yaml:"validSubnets"`
	} `yaml:"nodeIP"`
}

type talosControlPlane struct {
	Cluster struct {
		Etcd struct {
			AdvertisedSubnets []string `yaml:"advertisedSubnets"`
		} `yaml:"etcd"`
	} `yaml:"cluster"`
}

// newTalosKubelet returns kubelet's address filter, or nil if the cluster has no floating address. Nodes without a
// replica get it too, because a replica can move to them.
func newTalosKubelet(node *config.Config) *talosKubelet {
	if len(node.Cluster.Floating) == 0 {
		return nil
	}

	kubelet := &talosKubelet{}
	kubelet.NodeIP.ValidSubnets = excludeFloating(node.Cluster, talosAllSubnets...)

	return kubelet
}

// newTalosControlPlane makes etcd advertise only the node's address from the cluster file; etcd would otherwise
// advertise every address that the filter allows. It returns nil if the cluster has no floating address.
func newTalosControlPlane(node *config.Config) *talosControlPlane {
	if len(node.Cluster.Floating) == 0 {
		return nil
	}

	own := node.Self().Address
	plane := &talosControlPlane{}
	plane.Cluster.Etcd.AdvertisedSubnets = excludeFloating(node.Cluster, netip.PrefixFrom(own, own.BitLen()).String())

	return plane
}

func excludeFloating(cluster config.Cluster, subnets ...string) []string {
	out := append([]string{}, subnets...)

	for _, floating := range cluster.Floating {
		out = append(out, "!"+netip.PrefixFrom(floating.Addr(), floating.Addr().BitLen()).String())
	}

	return out
}
