package address

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Offsets in an Ethernet frame that carries ARP for IPv4 (RFC 826).
const (
	etherHeader  = 14
	arpSender    = etherHeader + 8
	arpSenderIP  = etherHeader + 14
	arpFrameSize = etherHeader + 28
)

// arpAnnouncer announces an IPv4 address.
type arpAnnouncer struct {
	*claimListener
	ifi  *net.Interface
	addr netip.Addr
}

func newARPAnnouncer(ifi *net.Interface, addr netip.Addr, claimed func(net.HardwareAddr)) (Announcer, error) {
	ip := addr.As4()
	// Match every request or reply whose sender is addr. The sender of a probe is 0.0.0.0.
	filter := []bpf.Instruction{
		bpf.LoadAbsolute{Off: arpSenderIP, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(ip[:]), SkipFalse: 1},
		bpf.RetConstant{Val: 256},
		bpf.RetConstant{Val: 0},
	}

	l, err := listenForClaims(ifi, unix.ETH_P_ARP, filter, arpClaim, claimed)
	if err != nil {
		return nil, err
	}

	return &arpAnnouncer{claimListener: l, ifi: ifi, addr: addr}, nil
}

// arpClaim returns the sender of an ARP frame.
func arpClaim(frame []byte) (net.HardwareAddr, bool) {
	if len(frame) < arpFrameSize {
		return nil, false
	}

	return frame[arpSender:arpSenderIP], true
}

// Announce implements Announcer. It sends a gratuitous request and a gratuitous reply (RFC 5227, section 3), then a
// probe that only another holder of the address answers.
func (s *arpAnnouncer) Announce() error {
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	unknown := make(net.HardwareAddr, 6)

	return errors.Join(
		s.sendARP(arp.OperationRequest, s.addr, unknown),
		s.sendARP(arp.OperationReply, s.addr, broadcast),
		s.sendARP(arp.OperationRequest, netip.IPv4Unspecified(), unknown),
	)
}

func (s *arpAnnouncer) sendARP(op arp.Operation, sender netip.Addr, target net.HardwareAddr) error {
	p, err := arp.NewPacket(op, s.ifi.HardwareAddr, sender, target, s.addr)
	if err != nil {
		return err
	}

	payload, err := p.MarshalBinary()
	if err != nil {
		return err
	}

	return s.send(etherFrame(net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, s.ifi.HardwareAddr, unix.ETH_P_ARP, payload))
}

// etherFrame prepends an Ethernet header to payload.
func etherFrame(to, from net.HardwareAddr, protocol uint16, payload []byte) []byte {
	frame := make([]byte, 0, etherHeader+len(payload))
	frame = append(append(frame, to...), from...)
	frame = binary.BigEndian.AppendUint16(frame, protocol)

	return append(frame, payload...)
}
