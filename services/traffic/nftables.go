package traffic

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Offsets in the headers of IPv4 (RFC 791) and TCP (RFC 9293).
const (
	ipSource    = 12
	ipDest      = 16
	tcpSource   = 0
	tcpDest     = 2
	tcpSequence = 4
	tcpFlags    = 13
	tcpReset    = 0x04
	tcpPush     = 0x08
)

func addChain(conn *nftables.Conn, table *nftables.Table, name string, hook *nftables.ChainHook) *nftables.Chain {
	accept := nftables.ChainPolicyAccept

	return conn.AddChain(&nftables.Chain{
		Name: name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: hook,
		Priority: nftables.ChainPriorityFilter, Policy: &accept,
	})
}

const register = 1

func load(base expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: length}
}

func compare(op expr.CmpOp, value []byte) expr.Any {
	return &expr.Cmp{Op: op, Register: register, Data: value}
}

func portBytes(number uint16) []byte { return binary.BigEndian.AppendUint16(nil, number) }

// matchTCP matches TCP packets that have addr at the given offset of the IP header.
func matchTCP(addr netip.Addr, offset uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register},
		compare(expr.CmpOpEq, []byte{unix.IPPROTO_TCP}),
		load(expr.PayloadBaseNetworkHeader, offset, 4),
		compare(expr.CmpOpEq, addr.AsSlice()),
	}
}

// dropRefusal drops a RST that answers a SYN.
func dropRefusal(from netip.Addr, first, last uint16) []expr.Any {
	out := append(matchTCP(from, ipSource),
		load(expr.PayloadBaseTransportHeader, tcpSource, 2),
		compare(expr.CmpOpGte, portBytes(first)),
		compare(expr.CmpOpLte, portBytes(last)),
		load(expr.PayloadBaseTransportHeader, tcpSequence, 4),
		compare(expr.CmpOpEq, binaryutil.BigEndian.PutUint32(0)))

	return append(append(out, matchFlag(tcpReset)...), &expr.Verdict{Kind: expr.VerdictDrop})
}

// matchFlag matches TCP packets that have the flag set.
func matchFlag(flag byte) []expr.Any {
	return []expr.Any{
		load(expr.PayloadBaseTransportHeader, tcpFlags, 1),
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 1, Mask: []byte{flag}, Xor: []byte{0}},
		compare(expr.CmpOpNeq, []byte{0}),
	}
}

// matchIncoming matches every packet to the port.
func matchIncoming(to netip.Addr, port uint16) []expr.Any {
	return append(matchTCP(to, ipDest),
		load(expr.PayloadBaseTransportHeader, tcpDest, 2),
		compare(expr.CmpOpEq, portBytes(port)))
}

// matchRequest matches packets to the port that have PSH set, which marks the end of a request.
func matchRequest(to netip.Addr, port uint16) []expr.Any {
	return append(matchIncoming(to, port), matchFlag(tcpPush)...)
}
