package authority

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
	"antler/services/authority/lease"
	"antler/services/timing"
)

// An entry that a stuck state machine never applies blocks neither the end of a term nor the shutdown of antlerd.
func TestStuckStateMachineDoesNotBlockLeader(t *testing.T) {
	stuck := make(chan struct{})
	r := consensus.NewStateMachine(func() { <-stuck })
	l := &leadership{raftNode: &consensus.Node{Raft: soleLeader(t, r), FSM: r}, timing: timing.Default()}

	t.Cleanup(func() { close(stuck) })

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()

	out := l.apply(ctx, fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"n1"}})
	require.ErrorIs(t, out.Err, context.DeadlineExceeded)
	require.NotErrorIs(t, out.Err, errNotLeader, "the outcome is unknown")

	a := &Authority{config: Config{Timing: l.timing, Now: time.Now}}
	_, err := a.establishLeadership(ctx, l.raftNode)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

// The caller has disconnected, and the state machine rejects the forced grant. The holder's renewals are still
// answered.
func TestRejectedForceGrantReopensEpochAfterCancel(t *testing.T) {
	r := stateMachineAt(t, fsm.State{Phase: fsm.PhaseFormed, Replicas: []string{"n1", "n2"}, Epoch: 1, Holder: "n1"})
	l := &leadership{raftNode: &consensus.Node{Raft: soleLeader(t, r), FSM: r}, timing: timing.Default(), now: time.Now, nodes: map[string]lease.NodeView{}}
	l.term = l.raftNode.Raft.CurrentTerm()
	l.lease = lease.NewLeaderLease(l.timing, time.Now().Add(-time.Hour), 1)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	unsigned, err := fsm.Command{Kind: fsm.KindForceGrant, Epoch: 2, Node: "n2"}.Encode()
	require.NoError(t, err)

	out := l.submit(ctx, Config{}, "n1", unsigned)
	require.ErrorIs(t, out.Err, fsm.ErrUnsigned)

	renewed, _ := l.renew(Config{}, "n1", &antlerv1.RenewRequest{Epoch: 1, Run: 1}, resources.Report{})
	require.True(t, renewed, "the epoch is open again")
}

// The host has stalled for longer than the grant wait, and the standby's report is processed before the holder's
// renewal.
func TestStalledLeaderWaitsForRenewal(t *testing.T) {
	now, table := time.Unix(1000, 0), timing.Default()
	both := []string{"n1", "n2"}
	r := stateMachineAt(t, fsm.State{Phase: fsm.PhaseFormed, Replicas: both, UpToDate: both, Epoch: 1, Holder: "n1"})
	l := &leadership{
		raftNode: &consensus.Node{Raft: soleLeader(t, r), FSM: r}, timing: table, now: func() time.Time { return now },
		lease: lease.NewLeaderLease(table, now, 1), nodes: map[string]lease.NodeView{},
	}

	decideAfter := func(d time.Duration) lease.ActionKind {
		now = now.Add(d)
		l.renew(Config{}, "n2", &antlerv1.RenewRequest{}, resources.Report{Replica: resources.ReplicaReport{Phase: "up", Disk: "UpToDate"}})
		action, _ := l.decide(Config{Self: "n3"})

		return action.Kind
	}

	require.Equal(t, lease.ActWait, decideAfter(0))
	require.Equal(t, lease.ActWait, decideAfter(2*table.GrantWait))
	require.Equal(t, lease.ActGrant, decideAfter(table.RenewTimeout))
}

// A node sends a renewal as soon as it learns of an election, and its lease may not last until a retry.
func TestRenewalWaitsForNewLeader(t *testing.T) {
	r := stateMachineAt(t, fsm.State{Phase: fsm.PhaseFormed, Replicas: []string{"n1"}, Epoch: 1, Holder: "n1"})
	raftNode := &consensus.Node{Self: consensus.Peer{Name: "n1"}, Raft: soleLeader(t, r), FSM: r, Transport: consensus.NewCoalescingTransport(nil, time.Hour, nil)}
	l := &leadership{raftNode: raftNode, timing: timing.Default(), now: time.Now, nodes: map[string]lease.NodeView{}}
	l.term = raftNode.Raft.CurrentTerm()
	l.lease = lease.NewLeaderLease(l.timing, time.Now(), 1)
	a := &Authority{config: Config{Self: "n1", Timing: l.timing, Now: time.Now}, raftNode: raftNode, changed: make(chan struct{})}
	request := &antlerv1.RenewRequest{Epoch: 1, Run: 1, Report: reportToWire(resources.Report{})}

	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	answer, err := a.serveRenew(canceled, "n1", request)
	require.NoError(t, err)
	require.Empty(t, answer.GetLeader(), "the caller has canceled")

	a.config.Timing.RaftTakeover = 10 * time.Millisecond
	start := time.Now()
	answer, err = a.serveRenew(t.Context(), "n1", request)
	require.NoError(t, err)
	require.Empty(t, answer.GetLeader(), "the leader is not ready in time")
	require.GreaterOrEqual(t, time.Since(start), 2*a.config.Timing.RaftTakeover)

	a.config.Timing.RaftTakeover = time.Hour
	answered := make(chan *antlerv1.RenewResponse, 1)

	go func() {
		answer, err := a.serveRenew(t.Context(), "n1", request)
		assert.NoError(t, err)
		answered <- answer
	}()

	a.update(func() {}) // an unrelated change
	require.Empty(t, answered)
	a.update(func() { a.leading = l })

	answer = <-answered
	require.Equal(t, "n1", answer.GetLeader())
	require.True(t, answer.GetRenewed())
}

// A leader that cannot reach a quorum may have a successor that it does not know of. It must extend neither a lease
// nor a guard. The sender of a renewal counts towards the quorum through the term in which it follows.
func TestIsolatedLeaderRenewsNothing(t *testing.T) {
	r := stateMachineAt(t, fsm.State{Phase: fsm.PhaseFormed, Replicas: []string{"n1"}, Epoch: 1, Holder: "n2"})
	asked := make(chan raft.ServerID, 100)
	tr := consensus.NewCoalescingTransport(nil, time.Hour, nil)
	tr.SendHeartbeat = func(id raft.ServerID, _ raft.ServerAddress, request *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
		assert.True(t, consensus.IsHeartbeat(request))
		asked <- id

		return errors.New("unreachable")
	}

	l := &leadership{
		raftNode: &consensus.Node{Self: consensus.Peer{Name: "n1"}, Raft: soleLeader(t, r), FSM: r, Transport: tr},
		timing:   timing.Default(), now: time.Now, nodes: map[string]lease.NodeView{},
	}
	l.term = l.raftNode.Raft.CurrentTerm()
	l.lease = lease.NewLeaderLease(l.timing, time.Now(), 1)
	a := &Authority{config: Config{Self: "n1", Timing: l.timing, Now: time.Now}, leading: l}

	plain := &antlerv1.RenewRequest{Report: reportToWire(resources.Report{})}
	guarded := &antlerv1.RenewRequest{Report: reportToWire(resources.Report{Guard: resources.Guard{Boot: "b", TTLMS: 40_000}})}
	holder := &antlerv1.RenewRequest{Epoch: 1, Run: 1, Report: reportToWire(resources.Report{})}

	for _, request := range []*antlerv1.RenewRequest{plain, guarded, holder} {
		answer, err := a.serveRenew(t.Context(), "n2", request)
		require.NoError(t, err)
		require.Equal(t, "n1", answer.GetLeader())
		require.Equal(t, l.term, answer.GetTerm())
	}

	// From here on a quorum needs two voters, and the other one does not answer.
	l.raftNode.Raft.AddVoter("n2", "nowhere", 0, 0)
	require.Eventually(t, func() bool { return len(l.raftNode.Voters()) == 2 }, 30*time.Second, time.Millisecond)

	answer, err := a.serveRenew(t.Context(), "n2", plain)
	require.NoError(t, err)
	require.Equal(t, "n1", answer.GetLeader(), "a plain report needs no confirmation")

	for _, request := range []*antlerv1.RenewRequest{guarded, holder} {
		request.Term = l.term
		answer, err = a.serveRenew(t.Context(), "n2", request)
		require.NoError(t, err, "the sender follows in this term")
		require.Equal(t, request == holder, answer.GetRenewed())
		require.Empty(t, asked)

		_, err = a.serveRenew(t.Context(), "n4", request)
		require.ErrorContains(t, err, "confirm leadership", "a non-voter does not count")
		require.Equal(t, raft.ServerID("n2"), <-asked)

		for _, term := range []uint64{0, l.term - 1} {
			request.Term = term
			_, err = a.serveRenew(t.Context(), "n2", request)
			require.ErrorContains(t, err, "confirm leadership", "the sender does not follow in this term")
			require.Equal(t, raft.ServerID("n2"), <-asked)
		}

		request.Term = l.term + 1
		_, err = a.serveRenew(t.Context(), "n2", request)
		require.ErrorContains(t, err, "has ended")
		require.Empty(t, asked)
	}
}

// With five voters, the leader needs two others. A voter that is in a later term, or does not follow, does not count.
func TestAwaitAcksCountsFollowers(t *testing.T) {
	refuse := errors.New("unreachable")
	alone := soleLeader(t, consensus.NewStateMachine(func() {}))
	term := alone.CurrentTerm()
	follows := raft.AppendEntriesResponse{Term: term, Success: true}

	leading := func(term uint64, answers map[raft.ServerID]raft.AppendEntriesResponse) *leadership {
		tr := consensus.NewCoalescingTransport(nil, time.Hour, nil)
		tr.SendHeartbeat = func(id raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
			if answers == nil {
				<-t.Context().Done()
			}

			answer, ok := answers[id]
			*response = answer

			if !ok {
				return refuse
			}

			return nil
		}

		return &leadership{raftNode: &consensus.Node{Self: consensus.Peer{Name: "n1"}, Raft: alone, Transport: tr}, term: term, timing: timing.Default()}
	}

	others := []raft.Server{{ID: "n2"}, {ID: "n3"}, {ID: "n4"}, {ID: "n5"}}

	for name, c := range map[string]struct {
		answers map[raft.ServerID]raft.AppendEntriesResponse
		missing int
		fails   string
	}{
		"no acknowledgement needed": {nil, 0, ""},
		"enough":                    {map[raft.ServerID]raft.AppendEntriesResponse{"n3": follows, "n5": follows}, 2, ""},
		"one too few":               {map[raft.ServerID]raft.AppendEntriesResponse{"n3": follows}, 2, refuse.Error()},
		"a later term":              {map[raft.ServerID]raft.AppendEntriesResponse{"n2": follows, "n3": {Term: term + 1, Success: true}}, 2, "has ended"},
		"not a follower":            {map[raft.ServerID]raft.AppendEntriesResponse{"n2": follows, "n3": {Term: term}}, 2, "does not follow"},
	} {
		err := leading(term, c.answers).awaitAcks(t.Context(), others, c.missing)
		if c.fails == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, c.fails, name)
		}
	}

	all := map[raft.ServerID]raft.AppendEntriesResponse{"n2": follows, "n3": follows, "n4": follows, "n5": follows}
	require.ErrorIs(t, leading(term+1, all).awaitAcks(t.Context(), others, 2), consensus.ErrTermEnded, "this node is not the leader of that term")

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, leading(term, nil).awaitAcks(canceled, others, 4), context.Canceled)
}

// Nearly all answers only extend the lease, and must not wake the waiters on Changed.
func TestUnchangedAnswerDoesNotNotify(t *testing.T) {
	now := time.Unix(1000, 0)
	a := &Authority{
		config: Config{Self: "n1", Timing: timing.Default(), Now: func() time.Time { return now }}, changed: make(chan struct{}),
		renewNow: make(chan struct{}, 1), alive: map[string]bool{}, nodes: map[string]lease.NodeView{},
		state: fsm.State{Epoch: 1, Holder: "n1"}, index: 7,
	}

	answer := &antlerv1.RenewResponse{
		Leader: "n3", Index: 7, Record: recordToWire(a.state),
		Members: []*antlerv1.MemberView{viewToWire("n2", lease.NodeView{LastSeen: now}, now, true)},
	}

	wakes := func(what string, want bool) {
		t.Helper()

		changed := a.changed
		a.handleRenewResponse("n3", 1, now, answer)

		select {
		case <-changed:
			require.True(t, want, what)
		default:
			require.False(t, want, what)
		}

		now = now.Add(time.Second)
	}

	wakes("new leader", true)
	wakes("no change", false)

	answer.Renewed = true
	wakes("the first lease", true)
	wakes("lease extended", false)

	answer.Members[0].Alive = false
	wakes("node unreachable", true)
	wakes("no change", false)

	answer.Members[0].Report.Version = "2"
	wakes("new report", true)

	answer.Reason = "waits"
	wakes("new wait reason", true)
	wakes("no change", false)

	answer.Index, answer.Record.Target = 8, "n2"
	wakes("new state", true)

	now = now.Add(timing.Default().LeaseTTL)
	wakes("expired lease renewed", true)
	wakes("no change", false)
}

// soleLeader returns a Raft that leads a quorum of one.
func soleLeader(t *testing.T, machine raft.FSM) *raft.Raft {
	t.Helper()

	config := raft.DefaultConfig()
	config.LocalID, config.Logger = "n1", consensus.NewLogger(zaptest.NewLogger(t))
	// A test that adds a voter has this long before the leader steps down.
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = time.Second, time.Second, time.Second

	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	address, transport := raft.NewInmemTransport("")
	servers := raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: address}}}
	require.NoError(t, raft.BootstrapCluster(config, store, store, snapshots, transport, servers))

	r, err := raft.NewRaft(config, machine, store, store, snapshots, transport)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, r.Shutdown().Error()) })

	require.True(t, <-r.LeaderCh())

	return r
}

// stateMachineAt returns a state machine with the given state.
func stateMachineAt(t *testing.T, state fsm.State) *consensus.StateMachine {
	t.Helper()

	snapshot, err := fsm.EncodeState(state, 0)
	require.NoError(t, err)

	machine := consensus.NewStateMachine(func() {})
	require.NoError(t, machine.Restore(io.NopCloser(bytes.NewReader(snapshot))))

	return machine
}
