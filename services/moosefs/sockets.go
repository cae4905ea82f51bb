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

// HostSockets implements Sockets and FastSYN for the local host. See package sockdiag.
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

// TCPProber probes a host by connecting to the port of the Antler API.
type TCPProber struct{}

// hostProbeTimeout leaves time for one SYN retransmission, which TCP sends after a second.
const hostProbeTimeout = 1200 * time.Millisecond

// Unreachable implements HostProber. A local error, such as having no network, is no evidence about the other host. A
// timeout or a failed address resolution (EHOSTUNREACH) is.
func (TCPProber) Unreachable(ctx context.Context, ip netip.Addr) bool {
	dialer := net.Dialer{Timeout: hostProbeTimeout}

	conn, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(ip, constants.APIPort).String())
	if err == nil {
		_ = conn.Close()

		return false
	}

	var failure net.Error

	return ctx.Err() == nil && (errors.As(err, &failure) && failure.Timeout() || errors.Is(err, unix.EHOSTUNREACH))
}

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
