package address

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink/nl"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// LifetimeRefresher ties the lifetime (valid_lft) of the floating addresses to the lease, and extends it on each lease
// renewal. The kernel therefore removes the addresses when the lease expires, even if antlerd hangs or has exited.
// Another node may hold them by then.
type LifetimeRefresher struct {
	floating []netip.Addr
	updated  chan struct{}

	mu sync.Mutex
	// leaseExpiry is the last known expiry of the lease. addressExpiry is the earliest time at which the kernel
	// removes the addresses.
	leaseExpiry, addressExpiry time.Time
}

// NewLifetimeRefresher returns a refresher that has no lease yet.
func NewLifetimeRefresher(floating []netip.Addr) *LifetimeRefresher {
	return &LifetimeRefresher{floating: floating, updated: make(chan struct{}, 1)}
}

// SetLeaseExpiry records a new expiry of the lease and wakes Run. It does not call the kernel, which may be busy with
// other interfaces, and so never blocks.
func (l *LifetimeRefresher) SetLeaseExpiry(end time.Time) {
	l.mu.Lock()
	l.leaseExpiry = end
	l.mu.Unlock()

	select {
	case l.updated <- struct{}{}:
	default:
	}
}

// Run refreshes the lifetime after each SetLeaseExpiry until ctx is done.
func (l *LifetimeRefresher) Run(ctx context.Context, logger *zap.Logger) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.updated:
		}

		err := l.Refresh()
		if err != nil {
			logger.Warn("the floating address may expire before the lease", zap.Error(err))
		}
	}
}

// validSeconds returns the lifetime to give an address now. The kernel counts whole seconds, so the remaining lease is
// rounded up, and one second is added as a margin. The lifetime is infinite before the first lease, and if l is nil.
func (l *LifetimeRefresher) validSeconds() uint32 {
	if l == nil {
		return math.MaxUint32
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if l.leaseExpiry.IsZero() {
		return math.MaxUint32
	}

	return 1 + uint32(math.Ceil(max(0, time.Until(l.leaseExpiry).Seconds())))
}

// leaseExpired reports whether the lease has expired. If it has, any decision that antlerd made before a stall is
// stale.
func (l *LifetimeRefresher) leaseExpired() bool {
	if l == nil {
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	return !l.leaseExpiry.IsZero() && !time.Now().Before(l.leaseExpiry)
}

// addressMu serializes the removal of an address with the extension of its lifetime, which would otherwise add the
// removed address again.
var addressMu sync.Mutex

// Refresh extends the lifetime of the floating addresses on this node to the expiry of the lease, if it is shorter.
func (l *LifetimeRefresher) Refresh() error {
	l.mu.Lock()
	covered := !l.addressExpiry.Before(l.leaseExpiry)
	l.mu.Unlock()

	if covered {
		return nil
	}

	addressMu.Lock()
	defer addressMu.Unlock()

	now, valid := time.Now(), l.validSeconds()
	all, err := listAddresses()

	for _, a := range all {
		if a.origin == origin && slices.Contains(l.floating, a.prefix.Addr()) {
			err = errors.Join(err, replaceAddress(a.link, a.prefix, valid))
		}
	}

	if err != nil {
		return fmt.Errorf("extend the lifetime of the floating address: %w", err)
	}

	l.mu.Lock()
	l.addressExpiry = now.Add(time.Duration(valid) * time.Second)
	l.mu.Unlock()

	return nil
}

// replaceAddress adds a floating address to a link, or updates its lifetime in seconds.
func replaceAddress(link int, prefix netip.Prefix, valid uint32) error {
	times := unix.IfaCacheinfo{Valid: valid, Prefered: valid} //nolint:misspell // the kernel's spelling
	attrs := []*nl.RtAttr{nl.NewRtAttr(ifaProto, []byte{origin})}

	if prefix.Addr().Is6() {
		// A preferred lifetime of zero marks the address deprecated. No prefix route is added: the route to the
		// network belongs to the node's own address and must not expire with this one.
		times.Prefered = 0 //nolint:misspell // the kernel's spelling
		attrs = append(attrs, nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE)))
	}

	attrs = append(attrs, nl.NewRtAttr(unix.IFA_CACHEINFO, (&nl.IfaCacheInfo{IfaCacheinfo: times}).Serialize()))

	return request(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, link, prefix, attrs...)
}
