package authority

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"antler/api/constants"
	"antler/api/resources"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
	"antler/services/authority/lease"
	"antler/services/timing"
)

// Member is a node of the cluster.
type Member struct {
	Name string
	// Address and RaftAddress are the addresses of the API and of Raft, as host:port.
	Address, RaftAddress string
	// Voter is true if the node votes in Raft. Replica is true if it is configured to hold a metadata replica.
	Voter, Replica bool
	// Roles are for display only.
	Roles []string
}

// Config configures an Authority.
type Config struct {
	// Self is this node's name in Members.
	Self      string
	ClusterID string
	Members   []Member
	// AwaitRestore is the configuration key metadata.awaitRestore.
	AwaitRestore bool
	// Lossy is true if mfsmaster acknowledges changes before they are replicated.
	Lossy bool
	// Dir is the directory of a voter's store. It is created if it does not exist.
	Dir string
	// Timing is this node's own table. A recorded timing profile replaces its lease times.
	Timing timing.Timing
	// Engine is nil unless the metadata's changelog shares the Raft log.
	Engine Engine

	// Listener accepts Raft connections. It is nil on a non-voter. The Authority closes it.
	Listener net.Listener
	// ServerTLS and ClientTLS are for connections from and to other nodes. Both must present this node's certificate
	// and accept only node certificates. The Authority sets the server name.
	ServerTLS, ClientTLS *tls.Config
	// Dial opens connections. The default is that of a net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// LeaseStore passes the lease expiry to the next run of antlerd.
	LeaseStore LeaseStore
	// Boot is the random ID of the current boot, or empty if it cannot be read. GuardStore passes the guard's expiry
	// to the next run of antlerd in this boot. If it is nil, the node offers no guard.
	Boot       string
	GuardStore GuardStore
	// Now is the clock. Its times must have a monotonic reading, like those of time.Now.
	Now func() time.Time
	// OnActiveClock is called with the wall clock of the active node, if that is another node. OnRenewal is called
	// before each renewal. Both may be nil.
	OnActiveClock func(node string, at time.Time)
	OnRenewal     func()
	// WallClock is the wall clock that this node reports to others. The default is Now.
	WallClock func() time.Time

	Logger *zap.Logger
}

// Authority is one node's part of the authority. Create it with New and start it with Run. Its methods are safe for
// concurrent use, before and during Run.
type Authority struct {
	config Config
	self   Member
	peers  *peers
	// startedAt is when this run of antlerd started. inheritedUntil is the latest possible expiry of the previous
	// run's lease.
	startedAt, inheritedUntil time.Time
	// renewNow requests an immediate renewal. stopping is closed when the context of Run is done.
	renewNow, stopping chan struct{}
	// resetRequests is served by voterLoop.
	resetRequests chan chan error

	// identityMu is held while the identity file is replaced.
	identityMu sync.Mutex

	// leaseStoreMu is held while the lease expiry is saved. It protects requestedHold, the hold that this run has
	// requested, and leaseSaveFailed.
	leaseStoreMu    sync.Mutex
	requestedHold   time.Duration
	leaseSaveFailed bool
	// guardSaveFailed is true if the last attempt to save the guard failed. Only the renewal loop uses it.
	guardSaveFailed bool

	mu sync.Mutex
	// changed is closed and replaced at each change of the fields below.
	changed chan struct{}
	// identity identifies the store. sequence numbers the commands of this run of antlerd.
	identity identity
	sequence *lease.Sequence
	// raftNode is nil while this node does not vote. voteError explains why a configured voter does not.
	raftNode  *consensus.Node
	voteError error
	// storeUnusable is true if voteError is a fault of the store, which a new store would cure.
	storeUnusable bool
	// leading is set while this node is the leader and may answer renewals.
	leading *leadership
	// state is the latest state known to this node, from its own log or from the leader, and index is its log index.
	state fsm.State
	index uint64
	// failedAt is when this node first saw the last release of each node that had failed.
	failedAt map[string]time.Time
	// lastContact is the send time of the last renewal that a leader answered.
	lastContact time.Time
	leader      string
	reason      string
	lease       lease.HolderLease
	stability   lease.Stability
	nodes       map[string]lease.NodeView
	alive       map[string]bool
	report      resources.Report
	// guardTTL is the TTL of the guard that this node offers, or 0. guardedUntil is the self-fencing deadline, or zero
	// if no guard is in force.
	guardTTL     time.Duration
	guardedUntil time.Time
	// deposedLeader is the unreachable leader that this node campaigned against, or empty once it is reachable again.
	// deposedProbedAt is the time of the campaign or of the last probe.
	deposedLeader   string
	deposedProbedAt time.Time
	// pendingRelease is a release whose outcome is unknown. See retryRelease.
	pendingRelease fsm.Command
	// clockAhead is the offset of this node's wall clock from the active node's.
	clockAhead time.Duration
}

// New validates the configuration and returns an Authority. It starts nothing and writes nothing.
func New(c Config) (*Authority, error) {
	i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Name == c.Self })
	if i < 0 {
		return nil, fmt.Errorf("set up the authority: node %q is not a member of the cluster: correct its configuration", c.Self)
	}

	voters := 0

	for _, m := range c.Members {
		if m.Voter {
			voters++
		}
	}

	if voters%2 == 0 {
		return nil, fmt.Errorf("set up the authority: %d voters: the number must be odd, so that a partition cannot split them evenly: add or remove a witness", voters)
	}

	if err := errors.Join(c.Timing.Validate(), checkStoreOwner(c.Dir, c.Self)); err != nil {
		return nil, fmt.Errorf("set up the authority: %w", err)
	}

	if c.Members[i].Voter && c.Listener == nil {
		return nil, errors.New("set up the authority: a voter needs a listener for Raft")
	}

	if c.OnActiveClock == nil {
		c.OnActiveClock = func(string, time.Time) {}
	}

	if c.WallClock == nil {
		c.WallClock = c.Now
	}

	if c.OnRenewal == nil {
		c.OnRenewal = func() {}
	}

	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}

	a := &Authority{
		config: c, self: c.Members[i], startedAt: c.Now(),
		renewNow: make(chan struct{}, 1), stopping: make(chan struct{}), changed: make(chan struct{}),
		resetRequests: make(chan chan error),
		nodes:         map[string]lease.NodeView{}, alive: map[string]bool{},
	}
	a.inheritedUntil = a.loadInheritedLease()

	if err := a.loadGuard(); err != nil {
		return nil, err
	}

	a.identity.Run = runAt(a.startedAt)
	a.sequence = lease.NewSequence(a.identity.Run)
	a.peers = newPeers(c)

	return a, nil
}

// loadInheritedLease returns the time until which a lease of the previous run may be valid, including the hold that it
// requested for a planned restart.
func (a *Authority) loadInheritedLease() time.Time {
	left, known, err := a.config.LeaseStore.Load()
	if err != nil {
		a.config.Logger.Warn("cannot load the previous run's lease; assuming that it is valid for one lease TTL", zap.Error(err))
	}

	if err != nil || !known {
		return a.startedAt.Add(a.config.Timing.LeaseTTL)
	}

	return a.startedAt.Add(min(left, a.config.Timing.LeaseTTL+constants.MaxHold))
}

// Run renews the lease and, on a voter, runs Raft until ctx is done. An unusable store does not make it fail: the node
// then does not vote, and its status has the reason.
func (a *Authority) Run(ctx context.Context) error {
	defer a.peers.close()
	defer context.AfterFunc(ctx, func() { close(a.stopping) })()

	// Connect first. If antlerd was killed on the active node, this run must renew within the rest of the lease, and
	// on a small machine the slowest steps are connecting and opening the Raft log.
	a.peers.preconnect(a.otherVoters())
	// A metadata node's renewals carry the run number, so allocate it before renewing.
	id, err := a.startRun()

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.renewLoop(ctx) })
	g.Go(func() error { return a.clearInheritedHold(ctx) })
	g.Go(func() error { return a.retryRelease(ctx) })

	switch {
	case !a.self.Voter && err != nil:
		a.config.Logger.Warn("cannot archive the Raft store; if this node becomes a voter again, it will need a new one", zap.Error(err))
	case !a.self.Voter:
	default:
		g.Go(func() error { return a.voterLoop(ctx, id, err) })
	}

	return g.Wait()
}

// onApply adopts the state from this voter's own log.
func (a *Authority) onApply() {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.raftNode == nil {
		return // still replaying the log; the answer to the first renewal has the state
	}

	a.adoptStateLocked(a.raftNode.FSM.Read())
}

// adoptStateLocked replaces the known state if s is newer. The caller holds a.mu.
func (a *Authority) adoptStateLocked(s fsm.State, index uint64) {
	if index <= a.index {
		return
	}

	newEpoch := s.Epoch > a.state.Epoch
	newProfile := s.Profile != a.state.Profile
	a.noteFailuresLocked(s)
	a.state, a.index = s, index
	a.lease.ObserveEpoch(s.Epoch)
	a.notifyLocked()

	// The holder has no lease on the epoch until its first renewal, and a new profile may have a shorter interval.
	if newEpoch && s.Holder == a.config.Self || newProfile {
		a.requestRenewal()
	}
}

// requestRenewal requests an immediate renewal.
func (a *Authority) requestRenewal() {
	select {
	case a.renewNow <- struct{}{}:
	default:
	}
}

// update calls change with a.mu held, and wakes the waiters on Changed.
func (a *Authority) update(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()

	change()
	a.notifyLocked()
}

// notifyLocked wakes the waiters on Changed. The caller holds a.mu.
func (a *Authority) notifyLocked() {
	close(a.changed)
	a.changed = make(chan struct{})
}

// Changed returns a channel that is closed at the next change of Status, except for changes caused only by the passing
// of time.
func (a *Authority) Changed() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.changed
}

// Report sets the report that this node sends to the leader with each renewal.
func (a *Authority) Report(r resources.Report) {
	a.mu.Lock()
	defer a.mu.Unlock()

	r.Leaving = r.Leaving || a.report.Leaving
	if reflect.DeepEqual(r, a.report) {
		return
	}

	a.report = r
	a.requestRenewal()
}
