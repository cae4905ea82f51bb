package address

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
)

// assignments tracks the addresses that the controller has added to this node. Only the controller's goroutine uses
// it; claims arrive through a channel.
type assignments struct {
	network Network
	events  events.Emitter
	timing  Timing
	logger  *zap.Logger
	claims  chan claim

	epoch  uint64
	held   map[netip.Addr]*assignment
	errors []error
	// standbyErrors are the reasons why this standby could not hold the addresses after a failover.
	standbyErrors []error
	// cleaned is true if all addresses, including stale ones, have been removed since this node last held any.
	cleaned bool
}

// assignment is one address on this node.
type assignment struct {
	link      string
	announcer Announcer
	// added is the start of the announcement schedule, announced the number of announcements sent since then, and
	// lastAnnounced the time of the last attempt.
	added         time.Time
	announced     int
	lastAnnounced time.Time
	// conflictMAC is the last other host that claimed the address, and conflictSeen the time of that claim.
	conflictMAC  net.HardwareAddr
	conflictSeen time.Time
	announceErr  error
}

// claim is a frame in which another host claims addr.
type claim struct {
	addr netip.Addr
	from net.HardwareAddr
}

func newAssignments(c *Controller, logger *zap.Logger) *assignments {
	return &assignments{
		network: c.Network,
		events:  c.Events,
		timing:  c.Timing,
		logger:  logger,
		// A buffer of one is enough: a claim that is dropped will be repeated.
		claims: make(chan claim, 1),
		held:   map[netip.Addr]*assignment{},
	}
}

// hold adds the missing addresses and sends the announcements that are due.
func (s *assignments) hold(spec resources.AddressSpecSpec) {
	s.errors, s.standbyErrors, s.cleaned = nil, nil, false

	if s.epoch != spec.Epoch {
		s.epoch = spec.Epoch
		// The address stayed on this node, but another node may have been active in between. Restart the
		// announcements.
		for _, a := range s.held {
			a.added, a.announced = time.Now(), 0
		}
	}

	addrs, err := parse(spec.Addresses)
	if err != nil {
		s.errors = append(s.errors, err)
	}

	s.removeIf(func(addr netip.Addr) bool { return !slices.Contains(addrs, addr) })

	for _, addr := range addrs {
		if err := s.ensure(addr); err != nil {
			s.errors = append(s.errors, err)
		}
	}
}

// ensure adds one address to its interface, and announces it if an announcement is due.
func (s *assignments) ensure(addr netip.Addr) error {
	link, err := s.network.Add(addr)
	if err != nil {
		return err
	}

	a := s.held[addr]
	if a == nil || a.link != link {
		a = s.track(addr, link)
	}

	// Without an announcer the address still works for hosts that resolve it, so keep the address and retry.
	if a.announcer == nil {
		a.announcer, err = s.network.NewAnnouncer(link, addr, s.claimCallback(addr))
		if err != nil {
			return fmt.Errorf("announce floating address %s on %s: %w", addr, link, err)
		}
	}

	if time.Since(a.added) >= s.due(a) {
		s.announce(addr, a)
	}

	return a.announceErr
}

// track records a new assignment.
func (s *assignments) track(addr netip.Addr, link string) *assignment {
	s.untrack(addr)

	a := &assignment{link: link, added: time.Now()}
	s.held[addr] = a
	s.events.Emit(events.AddressAdded, s.epoch, fmt.Sprintf("added floating address %s to %s", addr, link))

	return a
}

// announce sends one announcement.
func (s *assignments) announce(addr netip.Addr, a *assignment) {
	a.lastAnnounced = time.Now()

	if err := a.announcer.Announce(); err != nil {
		a.announceErr = fmt.Errorf("announce floating address %s on %s: %w", addr, a.link, err)

		return
	}

	a.announceErr = nil
	a.announced++

	if a.announced == 1 {
		s.events.Emit(events.AddressAnnounced, s.epoch, fmt.Sprintf("announced floating address %s on %s", addr, a.link))
	}
}

// due returns the time of the next announcement, counted from when the address was added.
func (s *assignments) due(a *assignment) time.Duration {
	if a.announced < len(s.timing.Announce) {
		return s.timing.Announce[a.announced]
	}

	if s.inConflict(a) {
		return a.lastAnnounced.Sub(a.added) + s.timing.ConflictProbe
	}

	return a.lastAnnounced.Sub(a.added) + s.timing.Repeat
}

// inConflict reports whether another host has claimed the address recently.
func (s *assignments) inConflict(a *assignment) bool {
	return a.conflictMAC != nil && time.Since(a.conflictSeen) < s.timing.ConflictExpiry
}

// conflictError describes the other host that claims one of this node's addresses.
func (s *assignments) conflictError(addr netip.Addr, from net.HardwareAddr) error {
	if node, isNode := s.network.NodeByMAC(from); isNode {
		return fmt.Errorf("the node at %s also claims floating address %s: it releases the address once it learns of the new active node; restart it if the conflict persists", node, addr)
	}

	return fmt.Errorf("%s also claims floating address %s: find the host with this MAC address and remove the address from it", from, addr)
}

// claimCallback returns the function that the announcer calls when another host claims addr.
func (s *assignments) claimCallback(addr netip.Addr) func(net.HardwareAddr) {
	return func(from net.HardwareAddr) {
		select {
		case s.claims <- claim{addr, slices.Clone(from)}:
		default:
		}
	}
}

// handleClaim records a conflicting claim and defends the address.
func (s *assignments) handleClaim(c claim) {
	a := s.held[c.addr]
	if a == nil || a.announcer == nil {
		return
	}

	if a.conflictMAC.String() != c.from.String() {
		message := s.conflictError(c.addr, c.from).Error()
		s.events.Emit(events.AddressConflict, s.epoch, message)
		s.logger.Warn(message)
	}

	a.conflictMAC, a.conflictSeen = c.from, time.Now()

	if time.Since(a.lastAnnounced) < s.timing.Defend {
		return
	}

	// If antlerd was stalled, the address may belong to the other host by now. Add then fails because the lease has
	// expired, and hold reports the error.
	if _, err := s.network.Add(c.addr); err == nil {
		s.announce(c.addr, a)
	}
}

// checkStandby checks ahead of a failover that this node could hold the addresses.
func (s *assignments) checkStandby(spec resources.AddressSpecSpec) {
	s.standbyErrors = nil

	// release reports parse errors.
	addrs, _ := parse(spec.Addresses)

	for _, addr := range addrs {
		if _, err := s.network.FindLink(addr); err != nil {
			s.standbyErrors = append(s.standbyErrors, err)
		}
	}
}

// release removes all floating addresses from this node: those it holds, those in the spec, and those left by an
// earlier antlerd. After it has succeeded, it does nothing until the next hold.
func (s *assignments) release(spec resources.AddressSpecSpec) {
	if s.cleaned {
		return
	}

	s.errors = nil

	addrs, err := parse(spec.Addresses)
	if err != nil {
		s.errors = append(s.errors, err)
	}

	leftovers, err := s.network.Managed()
	if err != nil {
		s.errors = append(s.errors, err)
	}

	s.removeIf(func(netip.Addr) bool { return true })

	for _, addr := range append(addrs, leftovers...) {
		if s.held[addr] != nil {
			continue // removeIf failed to remove it and has recorded the error
		}

		if err := s.network.Remove(addr); err != nil {
			s.errors = append(s.errors, err)
		}
	}

	s.cleaned = len(s.errors) == 0
}

// removeIf removes the held addresses for which match returns true.
func (s *assignments) removeIf(match func(netip.Addr) bool) {
	for _, addr := range s.addresses() {
		if !match(addr) {
			continue
		}

		link := s.held[addr].link
		if err := s.network.Remove(addr); err != nil {
			s.errors = append(s.errors, err)

			continue
		}

		s.untrack(addr)
		s.events.Emit(events.AddressRemoved, s.epoch, fmt.Sprintf("removed floating address %s from %s", addr, link))
	}
}

// untrack closes the announcer of one address. It does not remove the address.
func (s *assignments) untrack(addr netip.Addr) {
	if a := s.held[addr]; a != nil && a.announcer != nil {
		_ = a.announcer.Close()
	}

	delete(s.held, addr)
}

// untrackAll closes all announcers. It does not remove the addresses.
func (s *assignments) untrackAll() {
	for _, addr := range s.addresses() {
		s.untrack(addr)
	}
}

// next returns the time until the next announcement or retry.
func (s *assignments) next() time.Duration {
	wait := s.timing.Repeat
	if len(s.errors) > 0 {
		wait = s.timing.Retry
	}

	if errors.Is(errors.Join(s.errors...), errLeaseExpired) {
		wait = leasePoll
	}

	for _, a := range s.held {
		// An assignment that failed follows the retry interval instead.
		if a.announcer != nil && a.announceErr == nil {
			wait = min(wait, s.due(a)-time.Since(a.added))
		}
	}

	return max(wait, 0)
}

// addresses returns the held addresses, sorted.
func (s *assignments) addresses() []netip.Addr {
	return slices.SortedFunc(maps.Keys(s.held), netip.Addr.Compare)
}

// status returns the current state as an AddressStatusSpec.
func (s *assignments) status() resources.AddressStatusSpec {
	status := resources.AddressStatusSpec{Epoch: s.epoch, Announced: len(s.held) > 0}
	problems := slices.Concat(s.errors, s.standbyErrors)

	var links []string

	for _, addr := range s.addresses() {
		a := s.held[addr]
		status.Held = append(status.Held, addr.String())
		status.Announced = status.Announced && a.announced > 0

		if !slices.Contains(links, a.link) {
			links = append(links, a.link)
		}

		if s.inConflict(a) {
			problems = append(problems, s.conflictError(addr, a.conflictMAC))
		}
	}

	status.Interface = strings.Join(links, ",")

	if err := errors.Join(problems...); err != nil {
		status.Error = err.Error()
	}

	return status
}

// leasePoll is the retry interval while the spec is ahead of the LifetimeRefresher, as just after a paused lease was
// renewed. Clients are waiting then.
const leasePoll = 20 * time.Millisecond
