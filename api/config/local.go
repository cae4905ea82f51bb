package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
)

// Host is the machine that ValidateLocal inspects.
type Host interface {
	// Networks returns the addresses of the host's interfaces, with their prefix lengths.
	Networks() ([]netip.Prefix, error)
	// DeviceSize returns the size of a block device in bytes, or fs.ErrNotExist if the device does not exist.
	DeviceSize(path string) (int64, error)
}

// ValidateLocal runs the checks that depend on the host: the floating addresses must be in a local network, and the
// devices must exist and be large enough. Call it once the network is up. It writes nothing, and leaves the contents of
// a device to the replication service.
func ValidateLocal(c *Config, host Host) error {
	var problems Problems

	self := c.Self()

	if c.Node.Replica.Device != "" {
		validateDevice(&problems, host, "node.replica.device", c.Node.Replica.Device, MinReplicaSize)
	}

	if self.Has(RoleMetadata) {
		err := validateInterfaces(&problems, host, c.Cluster.Floating)
		if err != nil {
			return err
		}
	}

	for i, store := range c.Node.Chunks {
		if store.Device != "" {
			validateDevice(&problems, host, index("node.chunks", i)+".device", store.Device, MinReplicaSize)
		}
	}

	return problems.err()
}

func validateDevice(p *Problems, host Host, path, device string, minSize int64) {
	size, err := host.DeviceSize(device)

	switch {
	case errors.Is(err, fs.ErrNotExist):
		p.add(path, device+" does not exist", "connect the disk, or correct the path")
	case err != nil:
		p.add(path, err.Error(), "correct the path")
	case size < minSize:
		p.add(path, fmt.Sprintf("%s is too small (%d MiB)", device, size>>20), fmt.Sprintf("use a device of at least %d MiB", minSize>>20))
	}
}

func validateInterfaces(p *Problems, host Host, floating []netip.Prefix) error {
	networks, err := host.Networks()
	if err != nil {
		return fmt.Errorf("list this host's addresses: %w", err)
	}

	for i, address := range floating {
		if !within(networks, address.Addr()) {
			p.add(index("cluster.floating", i), fmt.Sprintf("%s is outside every local network %v", address, networks),
				"use a free address in one of them, or give this host an address in its network")
		}
	}

	return nil
}

// LocalHost implements Host for the machine that the process runs on.
type LocalHost struct{}

// Networks implements Host.
func (LocalHost) Networks() ([]netip.Prefix, error) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}

	var out []netip.Prefix

	for _, address := range addresses {
		prefix, err := netip.ParsePrefix(address.String())
		if err == nil && !prefix.Addr().IsLoopback() && !prefix.Addr().IsLinkLocalUnicast() {
			out = append(out, prefix)
		}
	}

	return out, nil
}

// DeviceSize implements Host. It checks the file mode first, because opening some character devices has side effects.
func (LocalHost) DeviceSize(path string) (int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}

	if info.Mode()&fs.ModeDevice == 0 || info.Mode()&fs.ModeCharDevice != 0 {
		return 0, fmt.Errorf("%s is not a block device", path)
	}

	device, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer device.Close()

	return device.Seek(0, io.SeekEnd)
}
