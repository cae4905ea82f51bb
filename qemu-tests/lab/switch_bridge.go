package lab

import (
	"net"
	"slices"

	"antler/qemu-tests/lab/native"
)

// For native machines, the kernel forwards the frames of healthy links. It blocks all other links, and the Switch
// relays the frames of those that are not cut.

// useBridge makes the Switch one for native machines.
func (s *Switch) useBridge() (err error) {
	s.bridge, err = native.NewNetwork()

	return err
}

// plugNative adds the port of the native machine with that index.
func (s *Switch) plugNative(name string, index int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	p := &port{name: name, number: index}
	address, _ := net.ParseMAC(mac(index))
	s.ports[name], s.learned[macAddress(address)] = p, p
}

// program passes the rules on to the bridge, if there is one. It panics if that fails, because a test must not pass
// without its fault. The caller holds the lock.
func (s *Switch) program() {
	if s.bridge == nil {
		return
	}

	var (
		blocked []native.Link
		relayed bool
		err     error
	)

	for link, rule := range s.rules {
		if from, to := s.ports[link.From], s.ports[link.To]; rule != (Rule{}) && from != nil && to != nil {
			blocked, relayed = append(blocked, native.Link{From: from.number, To: to.number}), relayed || !rule.Cut
		}
	}

	if relayed && s.tap == nil {
		s.tap, err = s.bridge.Tap(s.relay)
	}

	if err == nil {
		err = s.bridge.Block(blocked)
	}

	if err != nil {
		panic(err)
	}

	if !relayed {
		s.closeTap()
	}
}

// relay applies the rules of the blocked links to a frame from the port with that number.
func (s *Switch) relay(number int, frame []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()

	tap, only := s.tap, s.learned[macAddress(frame[native.TapHeader:])]

	for link, rule := range s.rules {
		from, to := s.ports[link.From], s.ports[link.To]
		if tap == nil || rule == (Rule{}) || from == nil || to == nil || from.number != number || only != nil && to != only {
			continue
		}

		copied := slices.Clone(frame)
		s.pass(rule, func() { tap.Send(to.number, copied) })
	}
}

func (s *Switch) closeTap() {
	if s.tap != nil {
		s.tap.Close()

		s.tap = nil
	}
}

func (s *Switch) closeBridge() {
	s.closeTap()

	if s.bridge != nil {
		_ = s.bridge.Close()
		s.bridge = nil
	}
}
