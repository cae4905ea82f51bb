package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
)

// Network is the part of the node's network stack that the floating address needs.
type Network interface {
	// FindLink returns the interface that has addr, or whose network contains it.
	FindLink(addr netip.Addr) (link string, err error)
	// Add adds addr to the interface whose network contains it and returns the interface's name. It is idempotent. It
	// returns an error if the lease has expired.
	Add(addr netip.Addr) (link string, err error)
	// Remove aborts the connections on addr and removes it from any interface that has it. It is idempotent.
	Remove(addr netip.Addr) error
	// Managed returns the addresses that were added by this antlerd or an earlier one.
	Managed() ([]netip.Addr, error)
	// NewAnnouncer prepares to announce addr on a link. Until the announcer is closed, claimed is called from another
	// goroutine with the MAC address of any other host that claims addr.
	NewAnnouncer(link string, addr netip.Addr, claimed func(net.HardwareAddr)) (Announcer, error)
	// NodeByMAC returns the IP address of the cluster node that has the MAC address.
	NodeByMAC(mac net.HardwareAddr) (netip.Addr, bool)
	// Watch returns a channel that is notified of changes to addresses and interfaces until ctx is done.
	Watch(ctx context.Context) <-chan struct{}
}

// Announcer announces one address on one network segment.
type Announcer interface {
	// Announce updates the caches of all neighbors, and probes for another host with the same address.
	Announce() error
	// Close stops listening for conflicting claims.
	Close() error
}

// Timing holds the intervals of the address controller. None of them is part of the safety argument.
type Timing struct {
	// Announce lists the times of the first announcements, counted from when the address was added. After the last
	// one, the address is announced every Repeat. Each announcement, like each change notification from the kernel,
	// also checks that the address is still present.
	Announce []time.Duration
	Repeat   time.Duration
	// Retry is the delay before a failed operation is retried.
	Retry time.Duration
	// StartupGrace is how long an address left by an earlier antlerd may stay while this one determines whether the
	// node is still active.
	StartupGrace time.Duration
	// ConflictExpiry is how long a conflict is reported after the last conflicting claim. During that time,
	// announcements (which also probe for the other host) are sent every ConflictProbe. Defend is the minimum interval
	// between two answers to a claim.
	ConflictExpiry, ConflictProbe, Defend time.Duration
}

// DefaultTiming returns the production intervals. They give four announcements in the first two seconds, which is a
// client's retry interval.
func DefaultTiming() Timing {
	return Timing{
		Announce:       []time.Duration{0, 100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second},
		Repeat:         30 * time.Second,
		Retry:          2 * time.Second,
		StartupGrace:   5 * time.Second,
		ConflictExpiry: 15 * time.Second,
		ConflictProbe:  5 * time.Second,
		Defend:         time.Second,
	}
}

// Controller adds and removes the floating address according to AddressSpec, and reports AddressStatus.
type Controller struct {
	Network Network
	Events  events.Emitter
	Timing  Timing
}

// Name implements controller.Controller.
func (*Controller) Name() string { return "address.Controller" }

// Inputs implements controller.Controller.
func (*Controller) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.AddressSpecType, resources.AddressSpecID)}
}

// Outputs implements controller.Controller.
func (*Controller) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.AddressStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *Controller) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	held := newAssignments(c, logger)
	defer held.untrackAll()

	// ctx outlives this run of the controller: it is canceled only when the runtime stops.
	watching, cancel := context.WithCancel(ctx)
	defer cancel()

	changed := c.Network.Watch(watching)

	started := time.Now()

	timer := time.NewTimer(c.Timing.StartupGrace)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case claim := <-held.claims:
			held.handleClaim(claim)
		case <-changed:
		case <-timer.C:
		}

		spec, known, err := readSpec(ctx, r)
		if err != nil {
			return err
		}

		wait := c.Timing.StartupGrace - time.Since(started)

		switch {
		case known && spec.Hold:
			held.hold(spec)
			wait = held.next()
		case known || wait <= 0:
			held.release(spec)

			if spec.Candidate {
				held.checkStandby(spec)
			}

			wait = held.next()
		}

		if err := c.report(ctx, r, held); err != nil {
			return err
		}

		timer.Reset(wait)
		r.ResetRestartBackoff()
	}
}

// readSpec returns the AddressSpec, or false if there is no decision yet.
func readSpec(ctx context.Context, r controller.Reader) (resources.AddressSpecSpec, bool, error) {
	spec, err := resources.Spec[*resources.AddressSpec](ctx, r, resources.AddressSpecID)
	if err != nil || spec == nil {
		return resources.AddressSpecSpec{}, false, err
	}

	return *spec, true, nil
}

// report writes AddressStatus.
func (c *Controller) report(ctx context.Context, r controller.Writer, held *assignments) error {
	err := safe.WriterModify(ctx, r, resources.NewAddressStatus(), func(status *resources.AddressStatus) error {
		*status.TypedSpec() = held.status()

		return nil
	})
	if err != nil {
		return fmt.Errorf("write floating address status: %w", err)
	}

	return nil
}

// parse parses the configured addresses and discards their prefix lengths; the package documentation explains why.
func parse(addresses []string) ([]netip.Addr, error) {
	var (
		out  []netip.Addr
		errs []error
	)

	for _, text := range addresses {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			errs = append(errs, fmt.Errorf("floating address %q: %w", text, err))

			continue
		}

		if addr := prefix.Addr().Unmap(); !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}

	return out, errors.Join(errs...)
}
