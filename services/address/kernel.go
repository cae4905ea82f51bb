package address

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"antler/services/host/sockdiag"
)

// Kernel implements Network for the local host.
type Kernel struct {
	// Nodes are the addresses of the cluster's nodes. They detect on their own that the address has moved; see Remove.
	Nodes []netip.Addr
	// Lifetime determines how long an address is valid. If it is nil, addresses never expire.
	Lifetime *LifetimeRefresher
}

// IsLocal reports whether this host has any of the addresses.
func IsLocal(floating []netip.Prefix) bool {
	local, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}

	return slices.ContainsFunc(local, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())

		return err == nil && slices.ContainsFunc(floating, func(f netip.Prefix) bool { return f.Addr() == prefix.Addr() })
	})
}

const (
	// ifaProto is IFA_PROTO (linux/if_addr.h, since Linux 5.18), the origin of an address. Older kernels ignore it, so
	// on them addresses left by an earlier antlerd are not recognized.
	ifaProto = 11
	// origin marks the addresses that antlerd adds. The kernel uses 1 to 3; other values are unassigned.
	origin = 0xa7
)

// linkAddress is an address on an interface.
type linkAddress struct {
	link   int
	prefix netip.Prefix
	origin byte
}

// FindLink implements Network.
func (Kernel) FindLink(addr netip.Addr) (string, error) {
	_, name, err := findLink(addr)

	return name, err
}

var errLeaseExpired = errors.New("this node's lease has expired")

// Add implements Network.
func (k Kernel) Add(addr netip.Addr) (string, error) {
	if k.Lifetime.leaseExpired() {
		return "", fmt.Errorf("cannot hold floating address %s: %w", addr, errLeaseExpired)
	}

	at, name, err := findLink(addr)
	if err != nil || at.prefix.Addr() == addr {
		return name, err
	}

	prefix := netip.PrefixFrom(addr, at.prefix.Bits())

	err = replaceAddress(at.link, prefix, k.Lifetime.validSeconds())
	if err != nil {
		return "", fmt.Errorf("add floating address %s to %s: %w", prefix, name, err)
	}

	return name, nil
}

// findLink returns the interface address that equals addr, or else one whose network contains addr, and the name of
// its interface.
func findLink(addr netip.Addr) (linkAddress, string, error) {
	all, err := listAddresses()
	if err != nil {
		return linkAddress{}, "", err
	}

	links, err := usableLinks()
	if err != nil {
		return linkAddress{}, "", err
	}

	for _, a := range all {
		if name, ok := links[a.link]; ok && a.prefix.Addr() == addr {
			return a, name, nil
		}
	}

	for _, a := range all {
		if name, ok := links[a.link]; ok && a.origin != origin && a.prefix.Contains(addr) {
			return a, name, nil
		}
	}

	return linkAddress{}, "", fmt.Errorf("floating address %s is outside every local network of this node (%s): correct cluster.floating, or give the node an address in that network",
		addr, describeNetworks(all, links))
}

// Remove implements Network.
func (k Kernel) Remove(addr netip.Addr) error {
	addressMu.Lock()
	defer addressMu.Unlock()

	all, err := listAddresses()
	if err != nil {
		return err
	}

	for _, a := range all {
		if a.prefix.Addr() != addr {
			continue
		}

		// Abort while the address is still present, so that the RSTs have a source address. Cluster nodes get no RST:
		// a client that is reset too early retries immediately, fails, and then retries only every two seconds.
		abortConnections(addr, k.Nodes)

		if err := request(unix.RTM_DELADDR, 0, a.link, a.prefix); err != nil {
			return fmt.Errorf("remove floating address %s from interface %d: %w", addr, a.link, err)
		}
	}

	return nil
}

// Managed implements Network.
func (Kernel) Managed() ([]netip.Addr, error) {
	all, err := listAddresses()
	if err != nil {
		return nil, err
	}

	var out []netip.Addr

	for _, a := range all {
		if a.origin == origin {
			out = append(out, a.prefix.Addr())
		}
	}

	return out, nil
}

// NodeByMAC implements Network. It searches the kernel's neighbor table, which holds the hosts contacted recently.
func (k Kernel) NodeByMAC(mac net.HardwareAddr) (netip.Addr, bool) {
	neighbors, err := netlink.NeighList(0, netlink.FAMILY_ALL)
	if err != nil {
		return netip.Addr{}, false
	}

	for _, n := range neighbors {
		addr, ok := netip.AddrFromSlice(n.IP)
		if ok && slices.Equal(n.HardwareAddr, mac) && slices.Contains(k.Nodes, addr.Unmap()) {
			return addr.Unmap(), true
		}
	}

	return netip.Addr{}, false
}

// abortConnections aborts the TCP connections on addr, except those with the given peers, so that the other ends
// receive RST. It is best effort: if the kernel lacks INET_DIAG_DESTROY, they get their RST from the next holder. It
// handles only IPv4, because MooseFS does not support IPv6.
func abortConnections(addr netip.Addr, except []netip.Addr) {
	if !addr.Is4() {
		return
	}

	sockets, err := netlink.SocketDiagTCP(unix.AF_INET)
	if err != nil {
		return
	}

	for _, s := range sockets {
		if local, ok := netip.AddrFromSlice(s.ID.Source); !ok || local.Unmap() != addr {
			continue
		}

		if peer, ok := netip.AddrFromSlice(s.ID.Destination); ok && slices.Contains(except, peer.Unmap()) {
			continue
		}

		_, _ = sockdiag.Destroy(s)
	}
}

// usableLinks returns the names of the interfaces that can carry the address.
func usableLinks() (map[int]string, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list network interfaces: %w", err)
	}

	out := map[int]string{}

	for _, l := range links {
		attrs := l.Attrs()
		if attrs.Flags&net.FlagUp != 0 && attrs.Flags&net.FlagLoopback == 0 {
			out[attrs.Index] = attrs.Name
		}
	}

	return out, nil
}

// listAddresses lists the addresses of all interfaces. It parses the netlink response itself, because the library
// omits IFA_PROTO.
func listAddresses() ([]linkAddress, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
	req.AddData(nl.NewIfAddrmsg(unix.AF_UNSPEC))

	messages, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWADDR)
	if err != nil {
		return nil, fmt.Errorf("list network addresses: %w", err)
	}

	var out []linkAddress

	for _, m := range messages {
		a, ok, err := parseAddress(m)
		if err != nil {
			return nil, fmt.Errorf("list network addresses: %w", err)
		}

		if ok {
			out = append(out, a)
		}
	}

	return out, nil
}

// parseAddress parses one RTM_NEWADDR message. It returns false if the address does not belong to a network, as with
// the endpoints of a tunnel.
func parseAddress(message []byte) (linkAddress, bool, error) {
	if len(message) < unix.SizeofIfAddrmsg {
		return linkAddress{}, false, fmt.Errorf("netlink message of %d bytes is too short", len(message))
	}

	header := nl.DeserializeIfAddrmsg(message)

	attrs, err := nl.ParseRouteAttrAsMap(message[unix.SizeofIfAddrmsg:])
	if err != nil {
		return linkAddress{}, false, err
	}

	address, ok := netip.AddrFromSlice(attrs[unix.IFA_ADDRESS].Value)
	if !ok {
		return linkAddress{}, false, nil
	}

	// IPv4 has both, IPv6 has IFA_LOCAL only where there is a peer.
	if local, ok := netip.AddrFromSlice(attrs[unix.IFA_LOCAL].Value); ok && local != address {
		return linkAddress{}, false, nil
	}

	a := linkAddress{link: int(header.Index), prefix: netip.PrefixFrom(address, int(header.Prefixlen))}
	if proto := attrs[ifaProto].Value; len(proto) == 1 {
		a.origin = proto[0]
	}

	return a, a.prefix.IsValid(), nil
}

// request sends one netlink address request and waits for the acknowledgement.
func request(kind, flags, link int, prefix netip.Prefix, attrs ...*nl.RtAttr) error {
	family := unix.AF_INET
	if prefix.Addr().Is6() {
		family = unix.AF_INET6
	}

	header := nl.NewIfAddrmsg(family)
	header.Prefixlen = uint8(prefix.Bits())
	header.Index = uint32(link)

	req := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	req.AddData(header)
	req.AddData(nl.NewRtAttr(unix.IFA_LOCAL, prefix.Addr().AsSlice()))
	req.AddData(nl.NewRtAttr(unix.IFA_ADDRESS, prefix.Addr().AsSlice()))

	for _, attr := range attrs {
		req.AddData(attr)
	}

	_, err := req.Execute(unix.NETLINK_ROUTE, 0)

	return err
}

// describeNetworks lists the node's networks for an error message.
func describeNetworks(all []linkAddress, links map[int]string) string {
	var out []string

	for _, a := range all {
		if name, ok := links[a.link]; ok && !a.prefix.Addr().IsLinkLocalUnicast() {
			out = append(out, name+" "+a.prefix.String())
		}
	}

	if len(out) == 0 {
		return "no interface is up with an address"
	}

	return strings.Join(out, ", ")
}
