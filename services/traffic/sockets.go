package traffic

import (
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

	"antler/services/host/sockdiag"
)

// HostSockets implements Sockets for the local host. See package sockdiag.
type HostSockets struct{}

// abortableStates are the TCP states in which a connection still depends on its peer (enum in net/tcp_states.h):
// ESTABLISHED, FIN_WAIT1, FIN_WAIT2, CLOSE_WAIT, LAST_ACK and CLOSING. SYN_SENT is excluded.
var abortableStates = []uint8{1, 4, 5, 8, 9, 11}

// AbortOutbound implements Sockets.
func (HostSockets) AbortOutbound(remote netip.Addr, ports []uint16, since time.Time) (int, error) {
	return abortMatching(func(found *netlink.InetDiagTCPInfoResp) bool {
		return slices.Contains(ports, found.InetDiagMsg.ID.DestinationPort) && stale(found, remote, since)
	})
}

// AbortWithPeer implements Sockets.
func (HostSockets) AbortWithPeer(remote netip.Addr, ports []uint16, since time.Time) (int, error) {
	return abortMatching(func(found *netlink.InetDiagTCPInfoResp) bool {
		id := found.InetDiagMsg.ID

		return (slices.Contains(ports, id.SourcePort) || slices.Contains(ports, id.DestinationPort)) && stale(found, remote, since)
	})
}

// AbortInbound aborts all connections to a local port and returns their number.
func (HostSockets) AbortInbound(port uint16) (int, error) {
	return abortMatching(func(found *netlink.InetDiagTCPInfoResp) bool { return found.InetDiagMsg.ID.SourcePort == port })
}

// LocalPort returns the source port of the process's connection to the address.
func (HostSockets) LocalPort(pid int, to netip.AddrPort) (uint16, error) {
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
		target, _ := os.Readlink(file) // the descriptor may have been closed
		owned[target] = true
	}

	for _, found := range all {
		id := found.InetDiagMsg.ID
		if id.DestinationPort == to.Port() && addrOf(id.Destination) == to.Addr() && owned[fmt.Sprintf("socket:[%d]", found.InetDiagMsg.INode)] {
			return id.SourcePort, nil
		}
	}

	return 0, fmt.Errorf("process %d has no connection to %s", pid, to)
}

// connections lists the IPv4 connections that are in one of abortableStates.
func connections() ([]*netlink.InetDiagTCPInfoResp, error) {
	all, err := netlink.SocketDiagTCPInfo(unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list TCP connections: %w", err)
	}

	return slices.DeleteFunc(all, func(found *netlink.InetDiagTCPInfoResp) bool {
		return found.InetDiagMsg == nil || !slices.Contains(abortableStates, found.InetDiagMsg.State)
	}), nil
}

// abortMatching aborts the connections for which match returns true, and returns their number.
func abortMatching(match func(*netlink.InetDiagTCPInfoResp) bool) (int, error) {
	all, err := connections()
	if err != nil {
		return 0, err
	}

	count := 0

	var failed error

	for _, found := range all {
		if !match(found) {
			continue
		}

		aborted, err := sockdiag.Destroy(found.InetDiagMsg)
		if aborted {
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

// stale reports whether the connection leads to remote and has received nothing after since.
func stale(found *netlink.InetDiagTCPInfoResp, remote netip.Addr, since time.Time) bool {
	if found.TCPInfo == nil || addrOf(found.InetDiagMsg.ID.Destination) != remote {
		return false
	}

	// The kernel tracks data without a new acknowledgement separately. The clock is read after the kernel's snapshot,
	// so any error favors keeping the connection.
	idleMillis := min(found.TCPInfo.Last_ack_recv, found.TCPInfo.Last_data_recv)

	return time.Duration(idleMillis)*time.Millisecond >= time.Since(since)
}
