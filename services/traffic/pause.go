package traffic

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// pauseTable is separate from ClientGate's table, so that neither undoes the other's rules.
const pauseTable = "antler-pause"

// Pause quiesces all but one of the master's clients for a snapshot, by briefly dropping their requests while the
// master keeps running. TCP retransmits the requests (see ClientGate.DropRequests), so clients see a delay of a few
// tenths of a second and no error.
type Pause struct {
	Floating []netip.Addr
	// RequestPort is the master's port that receives client requests.
	RequestPort uint16
}

// During runs do while the requests of all clients are dropped, except those from source port except, which belongs to
// a client on this host. The pause lasts until do returns or ctx is done.
//
// The pause must not depend on do alone: if the exempt client reconnects from another port, it is paused too, and no
// signal interrupts a process that waits for it. If ctx is done first, During ends the pause, waits for do, and
// returns the context's error, because do did not run to completion with the clients paused.
func (p Pause) During(ctx context.Context, except uint16, do func() error) error {
	err := p.set(&except)
	if err != nil {
		// The kernel may have applied the rules despite the error.
		return errors.Join(err, p.End())
	}

	done := make(chan error, 1)

	go func() { done <- do() }()

	select {
	case err = <-done:
		return errors.Join(err, p.End())
	case <-ctx.Done():
		err = errors.Join(ctx.Err(), p.End())
		<-done

		return err
	}
}

// End lets requests reach the master again. It is idempotent.
func (p Pause) End() error {
	err := p.set(nil)
	if err != nil {
		return fmt.Errorf("resume client requests: clients may stay blocked until antlerd is restarted: %w", err)
	}

	return nil
}

func (p Pause) set(except *uint16) error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("update nftables table %q: %w", pauseTable, err)
	}

	table := &nftables.Table{Name: pauseTable, Family: nftables.TableFamilyIPv4}

	// Add before deleting, as in ClientGate.set.
	conn.AddTable(table)
	conn.DelTable(table)

	if except != nil {
		conn.AddTable(table)

		input := addChain(conn, table, "input", nftables.ChainHookInput)

		for _, addr := range p.Floating {
			if addr.Is4() {
				conn.AddRule(&nftables.Rule{Table: table, Chain: input, Exprs: append(matchRequest(addr, p.RequestPort),
					load(expr.PayloadBaseTransportHeader, tcpSource, 2),
					compare(expr.CmpOpNeq, portBytes(*except)),
					&expr.Verdict{Kind: expr.VerdictDrop})})
			}
		}
	}

	err = conn.Flush()
	if err != nil {
		return fmt.Errorf("update nftables table %q: %w", pauseTable, err)
	}

	return nil
}
