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
type holding struct {
	network Network
	events  events.Emitter
	times   Times
	logger  *zap.Logger
	claims  chan claim

	epoch  uint64
	held   map[netip.Addr]*assignment
	errors []error
	// standbyErrors are the reasons why this standby could not hold the addresses after a failover.
	homeless []error
	// cleaned is true if all addresses, including stale ones, have been removed since this node last held any.
	swept bool
}

// assignment is one address on this node.
type assignment struct {
	link    string
	segment Segment
	// added is the start of the announcement schedule, announced the number of announcements sent since then, and
	// lastAnnounced the time of the last attempt.
	added     time.Time
	announced int
	last      time.Time
	// conflictMAC is the last other host that claimed the address, and conflictSeen the time of that claim.
	rival   net.HardwareAddr
	heard   time.Time
	problem error
}

// claim is a frame in which another host claims addr.
type claim struct {
	addr netip.Addr
	from net.HardwareAddr
}

func newHolding(c *Controller, logger *zap.Logger) *holding {
	return &holding{
		network: c.Network,
		events:  c.Events,
		times:   c.Times,
		logger:  logger,
		// A buffer of one is enough: a claim that is dropped will be repeated.
		claims: make(chan claim, 1),
		held:   map[netip.Addr]*assignment{},
	}
}

// hold adds the missing addresses and sends the announcements that are due.
func (s *holding) hold(spec resources.AddressSpecSpec) {
	s.errors, s.homeless, s.swept = nil, nil, false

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

	s.drop(func(addr netip.Addr) bool { return !slices.Contains(addrs, addr) })

	for _, addr := range addrs {
		if err := s.ensure(addr); err != nil {
			s.errors = append(s.errors, err)
		}
	}
}

// ensure adds one address to its interface, and announces it if an announcement is due.
func (s *holding) ensure(addr netip.Addr) error {
	link, err := s.network.Add(addr)
	if err != nil {
		return err
	}

	a := s.held[addr]
	if a == nil || a.link != link {
		a = s.added(addr, link)
	}

	// Without an announcer the address still works for hosts that resolve it, so keep the address and retry.
	if a.segment == nil {
		a.segment, err = s.network.Join(link, addr, s.listen(addr))
		if err != nil {
			return fmt.Errorf("announce floating address %s on %s: %w", addr, link, err)
		}
	}

	if time.Since(a.added) >= s.due(a) {
		s.announce(addr, a)
	}

	return a.problem
}

// track records a new assignment.
func (s *holding) added(addr netip.Addr, link string) *assignment {
	s.forget(addr)

	a := &assignment{link: link, added: time.Now()}
	s.held[addr] = a
	s.events.Emit(events.AddressAdded, s.epoch, fmt.Sprintf("added floating address %s to %s", addr, link))

	return a
}

// announce sends one announcement.
func (s *holding) announce(addr netip.Addr, a *assignment) {
	a.last = time.Now()

	if err := a.segment.Announce(); err != nil {
		a.problem = fmt.Errorf("announce floating address %s on %s: %w", addr, a.link, err)

		return
	}

	a.problem = nil
	a.announced++

	if a.announced == 1 {
		s.events.Emit(events.AddressAnnounced, s.epoch, fmt.Sprintf("announced floating address %s on %s", addr, a.link))
	}
}

// due returns the time of the next announcement, counted from when the address was added.
func (s *holding) due(a *assignment) time.Duration {
	if a.announced < len(s.times.Announce) {
		return s.times.Announce[a.announced]
	}

	if s.contested(a) {
		return a.last.Sub(a.added) + s.times.Contest
	}

	return a.last.Sub(a.added) + s.times.Repeat
}

// inConflict reports whether another host has claimed the address recently.
func (s *holding) contested(a *assignment) bool {
	return a.rival != nil && time.Since(a.heard) < s.times.Claim
}

// conflictError describes the other host that claims one of this node's addresses.
func (s *holding) conflict(addr netip.Addr, from net.HardwareAddr) error {
	if node, ours := s.network.Node(from); ours {
		return fmt.Errorf("the node at %s also claims floating address %s: it releases the address once it learns of the new active node; restart it if the conflict persists", node, addr)
	}

	return fmt.Errorf("%s also claims floating address %s: find the host with this MAC address and remove the address from it", from, addr)
}

// claimCallback returns the function that the announcer calls when another host claims addr.
func (s *holding) listen(addr netip.Addr) func(net.HardwareAddr) {
	return func(from net.HardwareAddr) {
		select {
		case s.claims <- claim{addr, slices.Clone(from)}:
		default:
		}
	}
}

// handleClaim records a conflicting claim and defends the address.
func (s *holding) hear(c claim) {
	a := s.held[c.addr]
	if a == nil || a.segment == nil {
		return
	}

	if a.rival.String() != c.from.String() {
		message := s.conflict(c.addr, c.from).Error()
		s.events.Emit(events.AddressConflict, s.epoch, message)
		s.logger.Warn(message)
	}

	a.rival, a.heard = c.from, time.Now()

	if time.Since(a.last) < s.times.Defend {
		return
	}

	// If antlerd was stalled, the address may belong to the other host by now. Add then fails because the lease has
	// expired, and hold reports the error.
	if _, err := s.network.Add(c.addr); err == nil {
		s.announce(c.addr, a)
	}
}

// checkStandby checks ahead of a failover that this node could hold the addresses.
func (s *holding) standBy(spec resources.AddressSpecSpec) {
	s.homeless = nil

	// release reports parse errors.
	addrs, _ := parse(spec.Addresses)

	for _, addr := range addrs {
		if _, err := s.network.Home(addr); err != nil {
			s.homeless = append(s.homeless, err)
		}
	}
}

// release removes all floating addresses from this node: those it holds, those in the spec, and those left by an
// earlier antlerd. After it has succeeded, it does nothing until the next hold.
func (s *holding) release(spec resources.AddressSpecSpec) {
	if s.swept {
		return
	}

	s.errors = nil

	addrs, err := parse(spec.Addresses)
	if err != nil {
		s.errors = append(s.errors, err)
	}

	leftovers, err := s.network.Leftovers()
	if err != nil {
		s.errors = append(s.errors, err)
	}

	s.drop(func(netip.Addr) bool { return true })

	for _, addr := range append(addrs, leftovers...) {
		if s.held[addr] != nil {
			continue // removeIf failed to remove it and has recorded the error
		}

		if err := s.network.Remove(addr); err != nil {
			s.errors = append(s.errors, err)
		}
	}

	s.swept = len(s.errors) == 0
}

// removeIf removes the held addresses for which match returns true.
func (s *holding) drop(match func(netip.Addr) bool) {
	for _, addr := range s.addresses() {
		if !match(addr) {
			continue
		}

		link := s.held[addr].link
		if err := s.network.Remove(addr); err != nil {
			s.errors = append(s.errors, err)

			continue
		}

		s.forget(addr)
		s.events.Emit(events.AddressRemoved, s.epoch, fmt.Sprintf("removed floating address %s from %s", addr, link))
	}
}

// untrack closes the announcer of one address. It does not remove the address.
func (s *holding) forget(addr netip.Addr) {
	if a := s.held[addr]; a != nil && a.segment != nil {
		_ = a.segment.Close()
	}

	delete(s.held, addr)
}

// untrackAll closes all announcers. It does not remove the addresses.
func (s *holding) leave() {
	for _, addr := range s.addresses() {
		s.forget(addr)
	}
}

// next returns the time until the next announcement or retry.
func (s *holding) next() time.Duration {
	wait := s.times.Repeat
	if len(s.errors) > 0 {
		wait = s.times.Again
	}

	for _, a := range s.held {
		// An assignment that failed follows the retry interval instead.
		if a.segment != nil && a.problem == nil {
			wait = min(wait, s.due(a)-time.Since(a.added))
		}
	}

	return max(wait, 0)
}

// addresses returns the held addresses, sorted.
func (s *holding) addresses() []netip.Addr {
	return slices.SortedFunc(maps.Keys(s.held), netip.Addr.Compare)
}

// status returns the current state as an AddressStatusSpec.
func (s *holding) status() resources.AddressStatusSpec {
	status := resources.AddressStatusSpec{Epoch: s.epoch, Announced: len(s.held) > 0}
	problems := slices.Concat(s.errors, s.homeless)

	var links []string

	for _, addr := range s.addresses() {
		a := s.held[addr]
		status.Held = append(status.Held, addr.String())
		status.Announced = status.Announced && a.announced > 0

		if !slices.Contains(links, a.link) {
			links = append(links, a.link)
		}

		if s.contested(a) {
			problems = append(problems, s.conflict(addr, a.rival))
		}
	}

	status.Interface = strings.Join(links, ",")

	if err := errors.Join(problems...); err != nil {
		status.Error = err.Error()
	}

	return status
}
