package config

import (
	"fmt"
	"net/netip"

	"antler/api/constants"
)

// FloatingIPv4 returns the address at which the master is reached. MooseFS
// speaks IPv4 only; without such an address nothing here can run.
func FloatingIPv4(cluster Cluster) (netip.Addr, error) {
	for _, prefix := range cluster.Floating {
		if prefix.Addr().Is4() {
			return prefix.Addr(), nil
		}
	}

	return netip.Addr{}, fmt.Errorf("cluster %q has no floating IPv4 address, and MooseFS speaks nothing else: add one to cluster.floating", cluster.Name)
}

// MasterAddress returns where clients reach the master.
func MasterAddress(cluster Cluster) (string, error) {
	floating, err := FloatingIPv4(cluster)
	if err != nil {
		return "", err
	}

	return netip.AddrPortFrom(floating, constants.MasterClientPort).String(), nil
}
