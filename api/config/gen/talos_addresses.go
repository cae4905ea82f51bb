package gen

import (
	"net/netip"

	"antler/api/config"
)

// Talos takes one of the addresses that a node has for kubelet's and for etcd's, and looks
// for it again whenever they change: the lowest, unless it is told otherwise. A floating
// address that is lower than the nodes' own would be the serving node's in Kubernetes, and
// where it has moved etcd would find two members at one address. The entries below say
// otherwise. Each is a network, or with "!" one that is not to be taken; one with "!" counts
// for those before it, so a patch that Talos adds to what is there already holds as well.

// talosAnywhere are the networks in which kubelet's addresses may be: all, since a node's
// Kubernetes may be in another network than its MooseFS, and have a second family. Talos has
// no list of exceptions alone.
var talosAnywhere = []string{"0.0.0.0/0", "::/0"}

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

// talosKubeletOf is nil in a cluster without a floating address. A node without a replica
// has it as well: one may move there.
func talosKubeletOf(node *config.Config) *talosKubelet {
	if len(node.Cluster.Floating) == 0 {
		return nil
	}

	kubelet := &talosKubelet{}
	kubelet.NodeIP.ValidSubnets = butFloating(node.Cluster, talosAnywhere...)

	return kubelet
}

// talosControlPlaneOf has etcd advertise the address that the node has in the cluster file,
// since it would advertise all that it may. It is nil in a cluster without a floating
// address.
func talosControlPlaneOf(node *config.Config) *talosControlPlane {
	if len(node.Cluster.Floating) == 0 {
		return nil
	}

	own := node.Self().Address
	plane := &talosControlPlane{}
	plane.Cluster.Etcd.AdvertisedSubnets = butFloating(node.Cluster, netip.PrefixFrom(own, own.BitLen()).String())

	return plane
}

func butFloating(cluster config.Cluster, subnets ...string) []string {
	out := append([]string{}, subnets...)

	for _, floating := range cluster.Floating {
		out = append(out, "!"+netip.PrefixFrom(floating.Addr(), floating.Addr().BitLen()).String())
	}

	return out
}
