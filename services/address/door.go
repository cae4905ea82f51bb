package address

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// gateTable is the name of ClientGate's nftables table.
const gateTable = "antler"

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

// ClientGate filters the traffic to the master's ports on the floating addresses while the master starts or stops. It
// is implemented as an nftables table.
//
// In every state, the gate stops this host from answering a SYN with RST while there is no listener, which is briefly
// the case after mfsmaster exits and before it listens. A MooseFS client that is refused sleeps for two seconds, while
// one that gets no answer retransmits its SYN after one. Only the RST for a closed port has sequence number 0, so
// established connections are still reset normally.
type ClientGate struct {
	Floating []netip.Addr
	// FirstPort to LastPort is the range of the master's ports. RequestPort is the one that receives client requests.
	FirstPort, LastPort, RequestPort uint16
}

// Allow lets requests reach the master.
func (g ClientGate) Allow() error { return g.set(nil) }

// DropRequests accepts connections but drops the requests sent on them. TCP retransmits the requests with exponential
// backoff. Nodes with tcp_thin_linear_timeouts first retransmit every 0.2 s, seven times (TCP_THIN_LINEAR_RETRIES).
func (g ClientGate) DropRequests() error { return g.set(matchRequest) }

// DropAll drops every packet to the request port, while responses can still leave. TCP retransmits the dropped
// requests to the next holder of the address. No request is therefore executed without being answered.
func (g ClientGate) DropAll() error { return g.set(matchIncoming) }

// set replaces the table. If match is not nil, it selects the packets to RequestPort that are dropped.
func (g ClientGate) set(match func(to netip.Addr, port uint16) []expr.Any) error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("update nftables table %q: %w", gateTable, err)
	}

	table := &nftables.Table{Name: gateTable, Family: nftables.TableFamilyIPv4}

	// Add the table before deleting it, so that the deletion succeeds if it did not exist. Flush applies all changes
	// in one transaction.
	conn.AddTable(table)
	conn.DelTable(table)
	conn.AddTable(table)

	output := addChain(conn, table, "output", nftables.ChainHookOutput)
	input := addChain(conn, table, "input", nftables.ChainHookInput)

	for _, addr := range g.Floating {
		if !addr.Is4() {
			continue
		}

		conn.AddRule(&nftables.Rule{Table: table, Chain: output, Exprs: dropRefusal(addr, g.FirstPort, g.LastPort)})

		if match != nil {
			conn.AddRule(&nftables.Rule{Table: table, Chain: input, Exprs: append(match(addr, g.RequestPort), &expr.Verdict{Kind: expr.VerdictDrop})})
		}
	}

	err = conn.Flush()
	if err != nil {
		return fmt.Errorf("update nftables table %q: %w", gateTable, err)
	}

	return nil
}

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
