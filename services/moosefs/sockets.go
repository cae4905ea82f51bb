package moosefs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"antler/api/constants"
	"antler/services/host/sockdiag"
)

// HostSockets ends connections of this machine: see package sockdiag.
type HostSockets struct{}

// endedStates are those in which a connection still counts on its other end
// (enum in net/tcp_states.h): ESTABLISHED, FIN_WAIT1, FIN_WAIT2, CLOSE_WAIT,
// LAST_ACK, CLOSING. Not SYN_SENT.
var endedStates = []uint8{1, 4, 5, 8, 9, 11}

// Destroy implements Sockets.
func (HostSockets) Destroy(remote netip.Addr, ports []uint16, since time.Time) (int, error) {
	return destroy(func(found *netlink.InetDiagTCPInfoResp) bool {
		return slices.Contains(ports, found.InetDiagMsg.ID.DestinationPort) && stale(found, remote, since)
	})
}

// Part implements Sockets.
func (HostSockets) Part(remote netip.Addr, ports []uint16, since time.Time) (int, error) {
	return destroy(func(found *netlink.InetDiagTCPInfoResp) bool {
		id := found.InetDiagMsg.ID

		return (slices.Contains(ports, id.SourcePort) || slices.Contains(ports, id.DestinationPort)) && stale(found, remote, since)
	})
}

// Drop ends all connections that were made to the port of this machine, and returns how many.
func (HostSockets) Drop(port uint16) (int, error) {
	return destroy(func(found *netlink.InetDiagTCPInfoResp) bool { return found.InetDiagMsg.ID.SourcePort == port })
}

// PortOf returns the port from which the process has a connection to the address.
func (HostSockets) PortOf(pid int, to netip.AddrPort) (uint16, error) {
	all, err := connections()
	if err != nil {
		return 0, err
	}

	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil {
		return 0, err
	}

	owned := map[string]bool{}

	for _, file := range files {
		target, _ := os.Readlink(file) // it may be closed by now
		owned[target] = true
	}

	for _, found := range all {
		id := found.InetDiagMsg.ID
		if id.DestinationPort == to.Port() && addrOf(id.Destination) == to.Addr() && owned[fmt.Sprintf("socket:[%d]", found.InetDiagMsg.INode)] {
			return id.SourcePort, nil
		}
	}

	return 0, fmt.Errorf("process %d has no connection to %s now", pid, to)
}

// connections are those that still count on their other end.
func connections() ([]*netlink.InetDiagTCPInfoResp, error) {
	all, err := netlink.SocketDiagTCPInfo(unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list TCP connections: %w", err)
	}

	return slices.DeleteFunc(all, func(found *netlink.InetDiagTCPInfoResp) bool {
		return found.InetDiagMsg == nil || !slices.Contains(endedStates, found.InetDiagMsg.State)
	}), nil
}

// destroy the connections that are meant.
func destroy(meant func(*netlink.InetDiagTCPInfoResp) bool) (int, error) {
	all, err := connections()
	if err != nil {
		return 0, err
	}

	count := 0

	var failed error

	for _, found := range all {
		if !meant(found) {
			continue
		}

		ended, err := sockdiag.Destroy(found.InetDiagMsg)
		if ended {
			count++
		}

		failed = errors.Join(failed, err)
	}

	return count, failed
}

func addrOf(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)

	return addr.Unmap()
}

// stale reports whether nothing was heard over a connection to remote since then.
func stale(found *netlink.InetDiagTCPInfoResp, remote netip.Addr, since time.Time) bool {
	if found.TCPInfo == nil || addrOf(found.InetDiagMsg.ID.Destination) != remote {
		return false
	}

	// Data that comes with no new acknowledgement counts apart. The time is taken after the
	// kernel told, so that what errs, errs towards leaving one alone.
	heard := min(found.TCPInfo.Last_ack_recv, found.TCPInfo.Last_data_recv)

	return time.Duration(heard)*time.Millisecond >= time.Since(since)
}

// HostMachines asks machines at the port of Antler's API.
type HostMachines struct{}

// answerTime is how long a machine gets: TCP sends its SYN again after a second.
const answerTime = 1200 * time.Millisecond

// Gone implements Machines. What this machine itself has to say against the call, such
// as that it has no network, says nothing of the other; that nobody has the address on
// the wire (EHOSTUNREACH) does.
func (HostMachines) Gone(ctx context.Context, ip netip.Addr) bool {
	dialer := net.Dialer{Timeout: answerTime}

	conn, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(ip, constants.APIPort).String())
	if err == nil {
		_ = conn.Close()

		return false
	}

	var failure net.Error

	return ctx.Err() == nil && (errors.As(err, &failure) && failure.Timeout() || errors.Is(err, unix.EHOSTUNREACH))
}

// HostNeighbours watches the kernel's neighbour table.
type HostNeighbours struct{}

// Watch implements Neighbours.
func (HostNeighbours) Watch(ctx context.Context, ip netip.Addr) (<-chan string, error) {
	updates := make(chan netlink.NeighUpdate, 16)

	err := netlink.NeighSubscribeWithOptions(updates, ctx.Done(), netlink.NeighSubscribeOptions{ListExisting: true})
	if err != nil {
		return nil, fmt.Errorf("watch the neighbours: %w", err)
	}

	machines := make(chan string)

	go func() {
		defer close(machines)

		for update := range updates {
			machine := machineOf(ip, update)
			if machine == "" {
				continue
			}

			select {
			case machines <- machine:
			case <-ctx.Done():
			}
		}
	}()

	return machines, nil
}

// machineOf is the link-layer address that an update tells for ip; "" if it tells none.
// Entries that come, go or fail tell nothing new about where it is.
func machineOf(ip netip.Addr, update netlink.NeighUpdate) string {
	of, valid := netip.AddrFromSlice(update.IP)
	if !valid || of.Unmap() != ip || update.Type != unix.RTM_NEWNEIGH {
		return ""
	}

	if update.State&(netlink.NUD_FAILED|netlink.NUD_INCOMPLETE|netlink.NUD_NOARP) != 0 {
		return ""
	}

	return update.HardwareAddr.String()
}

// Forget implements Neighbours.
func (HostNeighbours) Forget(ip netip.Addr) error {
	all, err := netlink.NeighList(0, unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("list the neighbours: %w", err)
	}

	for _, found := range all {
		of, valid := netip.AddrFromSlice(found.IP)
		if !valid || of.Unmap() != ip {
			continue
		}

		err = netlink.NeighDel(&found)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("forget who had %s: %w", ip, err)
		}
	}

	return nil
}
