package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/events"
	"antler/api/resources"
)

// fakeNetwork is a node with one interface.
type fakeNetwork struct {
	mu          sync.Mutex
	addresses   []netip.Addr
	err         error
	findLinkErr error
	claimed     func(net.HardwareAddr)
	// announced holds the times of the announcements.
	announced  []time.Time
	announcers int
	changed    chan struct{}
}

func (n *fakeNetwork) Watch(context.Context) <-chan struct{} { return n.changed }

func (n *fakeNetwork) NodeByMAC(mac net.HardwareAddr) (netip.Addr, bool) {
	return netip.MustParseAddr("10.77.0.12"), mac[5] == 12
}

func (n *fakeNetwork) Add(addr netip.Addr) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.err == nil && !slices.Contains(n.addresses, addr) {
		n.addresses = append(n.addresses, addr)
	}

	return "eth0", n.err
}

func (n *fakeNetwork) FindLink(netip.Addr) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	return "eth0", n.findLinkErr
}

func (n *fakeNetwork) Remove(addr netip.Addr) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.addresses = slices.DeleteFunc(n.addresses, func(a netip.Addr) bool { return a == addr })

	return n.err
}

func (n *fakeNetwork) Managed() ([]netip.Addr, error) { return n.assigned(), nil }

func (n *fakeNetwork) NewAnnouncer(_ string, _ netip.Addr, claimed func(net.HardwareAddr)) (Announcer, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.claimed = claimed
	n.announcers++

	return n, nil
}

func (n *fakeNetwork) Announce() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.announced = append(n.announced, time.Now())

	return nil
}

func (n *fakeNetwork) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.announcers--

	return nil
}

func (n *fakeNetwork) assigned() []netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()

	return slices.Clone(n.addresses)
}

// announcedSince returns the times of the announcements, relative to start.
func (n *fakeNetwork) announcedSince(start time.Time) []time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()

	var out []time.Duration
	for _, at := range n.announced {
		out = append(out, at.Sub(start))
	}

	return out
}

func (n *fakeNetwork) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()

	change()
}

// eventRecorder records emitted events.
type eventRecorder struct {
	mu    sync.Mutex
	kinds []string
}

func (j *eventRecorder) Emit(kind events.Kind, epoch uint64, _ string) {
	j.mu.Lock()
	defer j.mu.Unlock()

	j.kinds = append(j.kinds, fmt.Sprintf("%s@%d", kind, epoch))
}

func (j *eventRecorder) recorded() []string {
	j.mu.Lock()
	defer j.mu.Unlock()

	return slices.Clone(j.kinds)
}

// fixture runs a Controller on a fake network. Use it inside a synctest bubble.
type fixture struct {
	network *fakeNetwork
	events  *eventRecorder
	ctx     context.Context
	state   state.State
}

func newFixture(t *testing.T, leftovers ...netip.Addr) *fixture {
	t.Helper()

	b := &fixture{network: &fakeNetwork{addresses: leftovers, changed: make(chan struct{}, 1)}, events: &eventRecorder{}}
	b.ctx, b.state = startControllers(t, &Controller{Network: b.network, Events: b.events, Timing: DefaultTiming()})

	return b
}

func (b *fixture) setSpec(t *testing.T, hold bool, epoch uint64) {
	t.Helper()

	spec := resources.NewAddressSpec()
	*spec.TypedSpec() = resources.AddressSpecSpec{Hold: hold, Epoch: epoch, Addresses: []string{"10.77.0.100/24"}, Candidate: true}

	err := b.state.Create(b.ctx, spec)
	if state.IsConflictError(err) {
		update(b.ctx, t, b.state, spec, func(r *resources.AddressSpec) { *r.TypedSpec() = *spec.TypedSpec() })

		return
	}

	require.NoError(t, err)
}

func (b *fixture) expect(t *testing.T, assertion func(*resources.AddressStatusSpec, *assert.Assertions)) {
	t.Helper()

	rtestutils.AssertResource(b.ctx, t, b.state, resources.AddressStatusID, func(r *resources.AddressStatus, a *assert.Assertions) {
		assertion(r.TypedSpec(), a)
	})
}

// A standby reports a missing network before a failover needs it, and clears the error when the network appears.
func TestStandbyReportsMissingNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.network.set(func() { b.network.findLinkErr = errors.New("outside every local network") })

		b.setSpec(t, false, 4)
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) {
			a.Equal("outside every local network", s.Error)
		})

		b.network.set(func() { b.network.findLinkErr = nil })
		b.network.changed <- struct{}{}
		synctest.Wait()
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) { a.Empty(s.Error) })
	})
}

func TestAddressIsAddedAnnouncedAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		start := time.Now()

		b.setSpec(t, true, 4)
		synctest.Wait()
		require.Equal(t, []netip.Addr{floating4}, b.network.assigned())
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) {
			a.Equal(resources.AddressStatusSpec{Held: []string{"10.77.0.100"}, Interface: "eth0", Epoch: 4, Announced: true}, *s)
		})

		time.Sleep(63 * time.Second)
		synctest.Wait()

		const ms = time.Millisecond
		require.Equal(t, []time.Duration{0, 100 * ms, 500 * ms, 2000 * ms, 32000 * ms, 62000 * ms}, b.network.announcedSince(start))

		b.setSpec(t, false, 4)
		synctest.Wait()
		require.Empty(t, b.network.assigned(), "the address must be removed immediately")
		require.Zero(t, b.network.announcers)
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) { a.Empty(s.Held); a.Empty(s.Error) })
		require.Equal(t, []string{"address.added@4", "address.announced@4", "address.removed@4"}, b.events.recorded())
	})
}

func TestLostAddressIsRestoredOnNotification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.setSpec(t, true, 1)
		synctest.Wait()

		b.network.set(func() { b.network.addresses = nil })
		b.network.changed <- struct{}{}
		synctest.Wait()
		require.Equal(t, []netip.Addr{floating4}, b.network.assigned())
	})
}

func TestLostAddressIsRestoredWithoutNotification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.setSpec(t, true, 1)
		synctest.Wait()

		b.network.set(func() { b.network.addresses = nil })
		time.Sleep(DefaultTiming().Repeat)
		synctest.Wait()
		require.Equal(t, []netip.Addr{floating4}, b.network.assigned())
	})
}

func TestLeftoverAddressStaysUntilDecided(t *testing.T) {
	for _, c := range []struct {
		name string
		// decide runs after antlerd has started and found the address in place.
		decide func(*testing.T, *fixture)
		after  time.Duration
		stays  bool
	}{
		{"undecided within the grace period", func(*testing.T, *fixture) {}, time.Second, true},
		{"undecided after the grace period", func(*testing.T, *fixture) {}, 2 * DefaultTiming().StartupGrace, false},
		{"this node is still the holder", func(t *testing.T, b *fixture) { b.setSpec(t, true, 2) }, 2 * DefaultTiming().StartupGrace, true},
		{"another node is the holder", func(t *testing.T, b *fixture) { b.setSpec(t, false, 3) }, 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t, floating4)
				c.decide(t, b)
				time.Sleep(c.after)
				synctest.Wait()
				require.Equal(t, c.stays, slices.Contains(b.network.assigned(), floating4))
			})
		})
	}
}

func TestLeftoverAddressFromOldConfigIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, netip.MustParseAddr("10.77.0.200"))
		b.setSpec(t, false, 1)
		synctest.Wait()
		require.Empty(t, b.network.assigned())
	})
}

func TestConflictIsReportedDefendedAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		start := time.Now()
		b.setSpec(t, true, 1)
		time.Sleep(3 * time.Second)
		synctest.Wait()

		b.network.claimed(net.HardwareAddr{2, 0, 0, 0, 0, 9})
		synctest.Wait()
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) {
			a.Contains(s.Error, "02:00:00:00:00:09 also claims floating address 10.77.0.100")
			a.Equal([]string{"10.77.0.100"}, s.Held, "the lease holder keeps the address")
		})
		require.Equal(t, 3*time.Second, b.network.announcedSince(start)[4], "the first claim must be answered immediately")

		b.network.claimed(net.HardwareAddr{2, 0, 0, 0, 0, 9})
		synctest.Wait()
		require.Len(t, b.network.announcedSince(start), 5, "answers must be rate-limited")
		require.Contains(t, b.events.recorded(), "address.conflict@1")

		time.Sleep(DefaultTiming().ConflictExpiry + DefaultTiming().ConflictProbe)
		synctest.Wait()
		require.Greater(t, len(b.network.announcedSince(start)), 5, "the controller must probe for the other host during the conflict")
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) { a.Empty(s.Error) })

		b.network.claimed(net.HardwareAddr{2, 0, 0, 0, 0, 12})
		synctest.Wait()
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) {
			a.Contains(s.Error, "the node at 10.77.0.12 also claims")
		})

		// After antlerd has stalled, the other node may be the rightful holder, so the claim is not answered.
		time.Sleep(DefaultTiming().Defend)
		b.network.set(func() { b.network.err = errors.New("lease expired") })

		answered := len(b.network.announcedSince(start))

		b.network.claimed(net.HardwareAddr{2, 0, 0, 0, 0, 12})
		synctest.Wait()
		require.Len(t, b.network.announcedSince(start), answered)
	})
}

func TestAddressReturnsPromptlyWithTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.network.set(func() { b.network.err = errLeaseExpired })
		b.setSpec(t, true, 1)
		synctest.Wait()

		b.network.set(func() { b.network.err = nil })
		time.Sleep(leasePoll)
		synctest.Wait()
		require.Equal(t, []netip.Addr{floating4}, b.network.assigned())
	})
}

func TestFailureIsReportedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.network.set(func() { b.network.err = errors.New("no such network") })
		b.setSpec(t, true, 1)
		synctest.Wait()
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) {
			a.Empty(s.Held)
			a.Equal("no such network", s.Error)
		})

		b.network.set(func() { b.network.err = nil })
		time.Sleep(DefaultTiming().Retry)
		synctest.Wait()
		require.Equal(t, []netip.Addr{floating4}, b.network.assigned(), "the address must be added after one retry interval")
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) { a.True(s.Announced); a.Empty(s.Error) })

		b.network.set(func() { b.network.err = errors.New("busy") })
		b.setSpec(t, false, 1)
		synctest.Wait()
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) { a.Contains(s.Error, "busy") })

		b.network.set(func() { b.network.err = nil })
		time.Sleep(DefaultTiming().Retry)
		synctest.Wait()
		b.expect(t, func(s *resources.AddressStatusSpec, a *assert.Assertions) { a.Empty(s.Held); a.Empty(s.Error) })
	})
}

func TestShutdownKeepsAddress(t *testing.T) {
	network := &fakeNetwork{}

	t.Run("run", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t)
			network = b.network
			b.setSpec(t, true, 1)
			synctest.Wait()
		})
	})

	require.Equal(t, []netip.Addr{floating4}, network.assigned())
	require.Zero(t, network.announcers, "all announcers must be closed")
}
