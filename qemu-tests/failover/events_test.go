//go:build vm

package failover

import (
	"slices"

	"antler/qemu-tests/lab"
)

// expectEvent checks that a node emitted an event of that kind during the scenario.
func (s *scenario) expectEvent(kind string) {
	s.Helper()

	if len(s.events(kind)) == 0 {
		s.Errorf("no node emitted %s", kind)
	}
}

// expectNoEvent checks that no node emitted an event of that kind during the scenario.
func (s *scenario) expectNoEvent(kind string) {
	s.Helper()

	for _, event := range s.events(kind) {
		s.Errorf("%s emitted %s: %s", event.Node, kind, event.Message)
	}
}

// expectLeaseKept checks that no lease expired during the scenario, even briefly.
func (s *scenario) expectLeaseKept() {
	s.Helper()
	s.expectNoEvent("authority.paused")
	s.expectNoEvent("authority.lease-lost")
}

func (s *scenario) events(kind string) []lab.Event {
	return slices.DeleteFunc(s.cluster.EventsSince(s.marks, s.began), func(e lab.Event) bool { return e.Kind != kind })
}
