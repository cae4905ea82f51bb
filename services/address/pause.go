package address

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// pauseTable is another than ClientGate's, so that neither undoes what the other has set.
const pauseTable = "antler-pause"

// Pause keeps the requests of all the master's clients but one waiting for a moment, while
// the master goes on. TCP sends them again (see ClientGate.DropRequests), so it costs clients some tenths of
// a second and no error.
type Pause struct {
	Floating []netip.Addr
	// Requests is the master's port that its clients send requests to.
	Requests uint16
}

// During holds the requests of all but the client whose connection comes from the port except
// of this machine, until do returns or ctx ends. That client waits as well once it has had to connect
// anew, and no signal ends a program that waits for it: so the pause can't wait for do. During itself
// does, and returns ctx's error then, since do was not alone to its end.
func (p Pause) During(ctx context.Context, except uint16, do func() error) error {
	err := p.set(&except)
	if err != nil {
		// The kernel may have done it all the same.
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

// End lets the requests in. It is no error if they are.
func (p Pause) End() error {
	err := p.set(nil)
	if err != nil {
		return fmt.Errorf("clients may be kept waiting (restart antlerd): %w", err)
	}

	return nil
}

func (p Pause) set(except *uint16) error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("hold clients' requests: %w", err)
	}

	ours := &nftables.Table{Name: pauseTable, Family: nftables.TableFamilyIPv4}

	// As in ClientGate.set.
	conn.AddTable(ours)
	conn.DelTable(ours)

	if except != nil {
		conn.AddTable(ours)

		input := chain(conn, ours, "input", nftables.ChainHookInput)

		for _, addr := range p.Floating {
			if addr.Is4() {
				conn.AddRule(&nftables.Rule{Table: ours, Chain: input, Exprs: append(pushed(addr, p.Requests),
					field(expr.PayloadBaseTransportHeader, tcpSource, 2),
					compare(expr.CmpOpNeq, port(*except)),
					&expr.Verdict{Kind: expr.VerdictDrop})})
			}
		}
	}

	err = conn.Flush()
	if err != nil {
		return fmt.Errorf("hold clients' requests: %w", err)
	}

	return nil
}
