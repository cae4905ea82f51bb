package config

import (
	"fmt"
	"net/netip"

	"antler/api/constants"
)

// FloatingIPv4 returns the master's floating IPv4 address. It is required because MooseFS supports only IPv4.
func FloatingIPv4(cluster Cluster) (netip.Addr, error) {
	for _, prefix := range cluster.Floating {
		if prefix.Addr().Is4() {
			return prefix.Addr(), nil
		}
	}

	return netip.Addr{}, fmt.Errorf("cluster %q has no floating IPv4 address, which MooseFS requires: add one to cluster.floating", cluster.Name)
}

// MasterAddress returns the host:port at which clients connect to the master.
func MasterAddress(cluster Cluster) (string, error) {
	floating, err := FloatingIPv4(cluster)
	if err != nil {
		return "", err
	}

	return netip.AddrPortFrom(floating, constants.MasterClientPort).String(), nil
}
