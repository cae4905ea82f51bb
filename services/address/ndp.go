package address

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"

	"github.com/mdlayher/ndp"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// Offsets in an Ethernet frame that carries a neighbor advertisement without extension headers (RFC 8200, RFC 4861).
const (
	ip6NextHeader  = etherHeader + 6
	icmp6Type      = etherHeader + 40
	ndpTarget      = etherHeader + 48
	ndpFrameSize   = ndpTarget + 16
	advertisement  = 136
	etherSenderOff = 6
)

// ndpAnnouncer announces an IPv6 address.
type ndpAnnouncer struct {
	*claimListener
	conn *ndp.Conn
	ifi  *net.Interface
	addr netip.Addr
}

func newNDPAnnouncer(ifi *net.Interface, addr netip.Addr, claimed func(net.HardwareAddr)) (Announcer, error) {
	l, err := listenForClaims(ifi, unix.ETH_P_IPV6, advertisementFilter(addr), ndpClaim, claimed)
	if err != nil {
		return nil, err
	}

	// Send from the floating address itself: it is already usable, while the link-local address may not be yet.
	conn, _, err := ndp.Listen(ifi, ndp.Addr(addr.String()))
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}

	s := &ndpAnnouncer{claimListener: l, conn: conn, ifi: ifi, addr: addr}
	// The kernel answers solicitations; this socket only sends.
	var none ipv6.ICMPFilter
	none.SetAll(true)

	if err := conn.SetICMPFilter(&none); err != nil {
		return nil, errors.Join(err, s.Close())
	}

	return s, nil
}

// advertisementFilter returns a socket filter that accepts only neighbor advertisements for addr.
func advertisementFilter(addr netip.Addr) []bpf.Instruction {
	target := addr.As16()

	program := []bpf.Instruction{
		bpf.LoadAbsolute{Off: ip6NextHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_ICMPV6, SkipFalse: 11},
		bpf.LoadAbsolute{Off: icmp6Type, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: advertisement, SkipFalse: 9},
	}

	for word := range 4 {
		program = append(program,
			bpf.LoadAbsolute{Off: uint32(ndpTarget + 4*word), Size: 4},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(target[4*word:]), SkipFalse: uint8(7 - 2*word)})
	}

	return append(program, bpf.RetConstant{Val: 256}, bpf.RetConstant{Val: 0})
}

// ndpClaim returns the sender of a neighbor advertisement. The Ethernet source is sufficient: a proxy that answers for
// another host is also a conflict.
func ndpClaim(frame []byte) (net.HardwareAddr, bool) {
	if len(frame) < ndpFrameSize {
		return nil, false
	}

	return frame[etherSenderOff : etherSenderOff+6], true
}

// Announce implements Announcer. It sends an unsolicited advertisement with the override flag to all nodes (RFC 4861,
// section 7.2.6), then a solicitation that only another holder of the address answers.
func (s *ndpAnnouncer) Announce() error {
	advert := &ndp.NeighborAdvertisement{
		Override:      true,
		TargetAddress: s.addr,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: s.ifi.HardwareAddr}},
	}
	probe := &ndp.NeighborSolicitation{
		TargetAddress: s.addr,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: s.ifi.HardwareAddr}},
	}

	group, err := ndp.SolicitedNodeMulticast(s.addr)
	if err != nil {
		return err
	}

	return errors.Join(
		s.conn.WriteTo(advert, nil, netip.IPv6LinkLocalAllNodes()),
		s.conn.WriteTo(probe, nil, group),
	)
}

// Close implements Announcer.
func (s *ndpAnnouncer) Close() error { return errors.Join(s.conn.Close(), s.claimListener.Close()) }
