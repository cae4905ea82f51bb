package traffic

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// HostNeighbors implements Neighbors with the kernel's neighbor table.
type HostNeighbors struct{}

// Watch implements Neighbors.
func (HostNeighbors) Watch(ctx context.Context, ip netip.Addr) (<-chan string, error) {
	updates := make(chan netlink.NeighUpdate, 16)

	err := netlink.NeighSubscribeWithOptions(updates, ctx.Done(), netlink.NeighSubscribeOptions{ListExisting: true})
	if err != nil {
		return nil, fmt.Errorf("watch the neighbor table: %w", err)
	}

	macs := make(chan string)

	go func() {
		defer close(macs)

		for update := range updates {
			mac := macOf(ip, update)
			if mac == "" {
				continue
			}

			select {
			case macs <- mac:
			case <-ctx.Done():
			}
		}
	}()

	return macs, nil
}

// macOf returns the MAC address that an update reports for ip, or "" if it reports none. Incomplete, deleted and
// failed entries do not show where the address is.
func macOf(ip netip.Addr, update netlink.NeighUpdate) string {
	addr, valid := netip.AddrFromSlice(update.IP)
	if !valid || addr.Unmap() != ip || update.Type != unix.RTM_NEWNEIGH {
		return ""
	}

	if update.State&(netlink.NUD_FAILED|netlink.NUD_INCOMPLETE|netlink.NUD_NOARP) != 0 {
		return ""
	}

	return update.HardwareAddr.String()
}

// Flush implements Neighbors.
func (HostNeighbors) Flush(ip netip.Addr) error {
	all, err := netlink.NeighList(0, unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("list the neighbor table: %w", err)
	}

	for _, found := range all {
		addr, valid := netip.AddrFromSlice(found.IP)
		if !valid || addr.Unmap() != ip {
			continue
		}

		err = netlink.NeighDel(&found)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete the neighbor entry of %s: %w", ip, err)
		}
	}

	return nil
}
