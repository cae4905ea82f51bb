package traffic

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// gateTable is the name of ClientGate's nftables table.
const gateTable = "antler"

// ClientGate filters the traffic to the master's ports on the floating addresses while the master starts or stops. It
// is implemented as an nftables table.
//
// In every state, the gate stops this host from answering a SYN with RST while there is no listener, which is briefly
// the case after mfsmaster exits and before it listens. A stock client that is refused sleeps for two seconds, while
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
