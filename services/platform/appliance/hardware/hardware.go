// Package hardware compares a node's configuration with the machine's disks and network interfaces, and describes the
// differences for an operator who cannot reach the node.
package hardware

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"antler/api/config"
)

// Machine is the machine to inspect.
type Machine struct {
	// Host provides the addresses and the sizes of the configured devices.
	Host config.Host
	// Root is the parent of sys and dev: "/", except in tests.
	Root string
}

// Problems returns one line for each device, interface or address that the configuration needs and the machine lacks.
func (m Machine) Problems(cfg *config.Config) ([]string, error) {
	networks, err := m.Host.Networks()
	if err != nil {
		return nil, fmt.Errorf("list this host's addresses: %w", err)
	}

	var local config.Problems

	err = config.ValidateLocal(cfg, m.Host)
	if err != nil && !errors.As(err, &local) {
		return nil, err
	}

	var lines []string

	// If the node has its address, its interface exists, however the configuration selects it.
	online := slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Addr() == cfg.Self().Address })
	if !online {
		lines = append(lines, m.networkProblem(cfg, networks))
	}

	for _, p := range local {
		// A problem with a floating address follows from the missing address.
		if online || !strings.HasPrefix(p.Path, "cluster.floating") {
			lines = append(lines, p.Path+": "+p.Reason+": "+p.Hint)
		}
	}

	return lines, nil
}

// networkProblem explains why the node lacks its address.
func (m Machine) networkProblem(cfg *config.Config, networks []netip.Prefix) string {
	const hint = "connect the adapter, or use one of the interfaces below"

	n, ports := cfg.Node.Network, m.ports()
	mac, _ := net.ParseMAC(n.MAC) // validated, or empty

	switch {
	case n.Interface != "" && !slices.ContainsFunc(ports, func(p port) bool { return p.name == n.Interface }):
		return fmt.Sprintf("node.network.interface: no interface is named %q: %s", n.Interface, hint)
	case n.MAC != "" && !slices.ContainsFunc(ports, func(p port) bool { return p.mac == mac.String() }):
		return fmt.Sprintf("node.network.mac: no interface has the MAC address %s: %s", n.MAC, hint)
	}

	return fmt.Sprintf("node.network: this machine does not have the node's address %s, it has %v: "+
		"check the cable; with DHCP, reserve the address for this machine on the DHCP server", cfg.Self().Address, networks)
}

// Report lists the problems, followed by the disks and interfaces that exist.
func (m Machine) Report(problems []string) string {
	var ports []string
	for _, p := range m.ports() {
		ports = append(ports, p.String())
	}

	return list(problems) + "\nDisks and partitions:\n" + list(m.disks()) + "\nNetwork interfaces:\n" + list(ports)
}

func list(lines []string) string {
	if len(lines) == 0 {
		return "  none\n"
	}

	return "  " + strings.Join(lines, "\n  ") + "\n"
}

// Watch calls publish with a report whenever the problems change, and with "" once they are gone, because a USB device
// or a DHCP lease may arrive late. It returns as soon as there are no problems, or when pause fails.
func (m Machine) Watch(ctx context.Context, cfg *config.Config, publish func(report string) error, pause func(context.Context) error) error {
	var published []string

	for {
		problems, err := m.Problems(cfg)

		switch {
		case err != nil || len(problems)+len(published) == 0:
			return err
		case len(problems) == 0:
			return publish("")
		case !slices.Equal(problems, published):
			published, err = problems, publish(m.Report(problems))
		}

		if err == nil {
			err = pause(ctx)
		}

		if err != nil {
			return err
		}
	}
}
