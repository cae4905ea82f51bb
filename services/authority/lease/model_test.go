package lease_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"antler/services/authority/fsm"
	"antler/services/authority/lease"
	"antler/services/timing"
)

// world models the environment of the leases: three nodes whose clocks disagree; messages that are delayed, lost or
// reordered; leaders that are deposed and runs of antlerd that exit at any time; and a log that commits a deposed
// leader's proposal either before its successor's term begins, or never. The timing profile changes at
// any time.
type world struct {
	t      *rapid.T
	timing timing.Timing
	now    time.Time
	nodes  []*modelNode
	terms  []*modelLeader
	state  fsm.State
	// changes counts the proposed changes of the timing profile.
	changes int

	renewals  []renewal
	releases  []renewal
	answers   []answer
	proposals []proposal
}

type modelNode struct {
	name  string
	clock time.Duration // offset from the world's clock
	run   uint64
	seq   *lease.Sequence
	lease lease.HolderLease
	// servesUntil is the latest time at which the node can be serving: the lease expiry plus the address deadline, or
	// the end of a restart's hold.
	servesUntil time.Time
}

type modelLeader struct {
	clock time.Duration
	lease *lease.LeaderLease
	// last is the state that the leader saw before it was deposed.
	deposed bool
	last    fsm.State
}

type renewal struct {
	term, node int
	// terms is the number of terms when the renewal was sent.
	terms      int
	run, epoch uint64
	seq        uint64
	sentAt     time.Time // sender's clock
	// profile is the timing profile under which the leader answered.
	profile string
}

type answer renewal

type proposal struct {
	term    int
	command fsm.Command
	node    int
	run     uint64
}

func TestLeasesOfTwoHoldersNeverOverlap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		// An impossible action does nothing. Some actions are listed more than once, so that rare histories, such as a
		// message delayed across a restart, occur often enough.
		actions := []func(*rapid.T){
			w.advance, w.advance, w.renewRoundTrip, w.renewRoundTrip, w.renewRoundTrip,
			w.renew, w.renewalArrives, w.renewalArrives, w.answerArrives, w.lose, w.elect,
			w.grant, w.grant, w.release, w.releaseArrives, w.hold, w.commit, w.commit, w.commit, w.restart,
			w.setProfile, w.settleProfile, w.settleProfile,
		}

		for range 2000 {
			rapid.SampledFrom(actions).Draw(t, "action")(t)
			w.check(t)
		}
	})
}

// renewRoundTrip is the common case: a renewal is answered immediately.
func (w *world) renewRoundTrip(t *rapid.T) {
	i, n := w.holder()
	if n == nil {
		return
	}

	r := renewal{term: len(w.terms) - 1, terms: len(w.terms), node: i, run: n.run, epoch: w.state.Epoch, sentAt: w.local(n.clock)}
	if w.answerTo(&r) {
		w.accept(answer(r))
	}
}

func newWorld(t *rapid.T) *world {
	table, err := timing.Default().Scaled(rapid.IntRange(1, timing.MaxMultiplier).Draw(t, "multiplier"))
	require.NoError(t, err)

	w := &world{t: t, timing: table, now: time.Unix(1000, 0)}

	for i := range 3 {
		offset := time.Duration(rapid.IntRange(0, 1_000_000).Draw(t, "clock")) * time.Millisecond
		w.nodes = append(w.nodes, &modelNode{name: fmt.Sprintf("n%d", i+1), clock: offset, run: 1, seq: lease.NewSequence(1)})
	}

	w.state, err = w.state.Apply(fsm.Command{Kind: fsm.KindConsent, ConsentID: "c", Replicas: []string{"n1", "n2", "n3"}, Profile: drawProfile(t)})
	require.NoError(t, err)
	w.elect(t)

	return w
}

func (w *world) node(t *rapid.T) (int, *modelNode) {
	i := rapid.IntRange(0, len(w.nodes)-1).Draw(t, "node")

	return i, w.nodes[i]
}

func (w *world) local(offset time.Duration) time.Time { return w.now.Add(offset) }

func (w *world) holder() (int, *modelNode) {
	for i, n := range w.nodes {
		if n.name == w.state.Holder {
			return i, n
		}
	}

	return 0, nil
}

func (w *world) advance(t *rapid.T) {
	// Up to a little more than a lease of any one profile.
	longest := w.timing.WithProfile(drawProfile(t)).LeaseTTL
	w.now = w.now.Add(longest * time.Duration(rapid.IntRange(1, 110).Draw(t, "percent")) / 100)
}

// renew sends a renewal from the holder to the leader of a recent term.
func (w *world) renew(t *rapid.T) {
	i, n := w.holder()
	if n == nil {
		return
	}

	term := max(0, len(w.terms)-1-rapid.IntRange(0, 2).Draw(t, "terms ago"))
	w.renewals = append(w.renewals, renewal{term: term, terms: len(w.terms), node: i, run: n.run, epoch: w.state.Epoch, sentAt: w.local(n.clock)})
}

func (w *world) renewalArrives(t *rapid.T) {
	if r, ok := take(t, &w.renewals); ok && w.answerTo(&r) {
		w.answers = append(w.answers, answer(r))
	}
}

// answerTo models the leader. A quorum is in the leader's term at some time after the renewal was sent, so no later
// leader was elected before that. One may have been elected since; this leader then knows neither of the election nor
// of later changes to the state.
func (w *world) answerTo(r *renewal) bool {
	leader := w.terms[r.term]
	confirmed := r.term == r.terms-1

	state := w.state
	if leader.deposed {
		state = leader.last
	}

	r.profile = state.Profile
	holds := state.Epoch == r.epoch && state.Holder == w.nodes[r.node].name

	return confirmed && holds && leader.lease.Renew(w.local(leader.clock), r.epoch, r.run)
}

func (w *world) answerArrives(t *rapid.T) {
	if a, ok := take(t, &w.answers); ok {
		w.accept(a)
	}
}

// accept models the node that receives an answer. It ignores answers to an earlier run of antlerd.
func (w *world) accept(a answer) {
	n := w.nodes[a.node]
	if n.run != a.run {
		return
	}

	times, before := w.timing.WithProfile(a.profile), n.lease.Until()
	n.lease.Extend(times.LeaseTTL, a.epoch, a.sentAt)

	if n.lease.Valid(w.local(n.clock), a.epoch) && !n.lease.Until().Equal(before) {
		n.servesUntil = n.lease.Until().Add(times.AddressDeadline - n.clock)
	}
}

func (w *world) lose(t *rapid.T) {
	if rapid.Bool().Draw(t, "lose an answer") {
		take(t, &w.answers)
	} else {
		take(t, &w.renewals)
	}
}

// elect starts a term. A prefix of the earlier terms' proposals is in the new leader's log and is committed first. The
// others are lost.
func (w *world) elect(t *rapid.T) {
	if n := len(w.terms); n > 0 {
		w.terms[n-1].deposed, w.terms[n-1].last = true, w.state
	}

	for range rapid.IntRange(0, len(w.proposals)).Draw(t, "proposals in the new leader's log") {
		w.applyFirst()
	}

	w.proposals = nil
	_, n := w.node(t)
	w.terms = append(w.terms, &modelLeader{
		clock: n.clock,
		lease: lease.NewLeaderLease(w.timing, w.local(n.clock), w.state.Epoch),
	})
}

func (w *world) leader() *modelLeader { return w.terms[len(w.terms)-1] }

// grant lets the current leader attempt a grant. A deposed leader's proposals have no effect.
func (w *world) grant(t *rapid.T) {
	l := w.leader()
	if !l.lease.MayGrant(w.local(l.clock), w.state) {
		return
	}

	_, n := w.node(t)
	l.lease.Close(w.state.Epoch)
	w.propose(fsm.Command{Kind: fsm.KindGrant, Epoch: w.state.Epoch + 1, Node: n.name}, 0)
}

func (w *world) propose(c fsm.Command, node int) {
	w.proposals = append(w.proposals, proposal{len(w.terms) - 1, c, node, w.nodes[node].run})
}

// release makes the holder stop serving, abandon its lease, and send a release.
func (w *world) release(t *rapid.T) {
	i, n := w.holder()
	if n == nil || !n.lease.Valid(w.local(n.clock), w.state.Epoch) {
		return
	}

	n.lease.Abandon(w.state.Epoch)
	n.servesUntil = w.now
	w.releases = append(w.releases, renewal{node: i, run: n.run, epoch: w.state.Epoch, seq: n.seq.Next()})
}

func (w *world) releaseArrives(t *rapid.T) {
	r, ok := take(t, &w.releases)
	if !ok {
		return
	}

	if w.leader().lease.Release(r.epoch, r.run) {
		w.propose(fsm.Command{Kind: fsm.KindRelease, Epoch: r.epoch, Node: w.nodes[r.node].name, Seq: r.seq}, r.node)
	}
}

// hold requests a hold, or clears an earlier one.
func (w *world) hold(t *rapid.T) {
	i, n := w.holder()
	if n == nil || !n.lease.Valid(w.local(n.clock), w.state.Epoch) {
		return
	}

	ms := rapid.SampledFrom([]int64{0, 15_000}).Draw(t, "hold")
	w.propose(fsm.Command{Kind: fsm.KindHold, Epoch: w.state.Epoch, Node: n.name, HoldMS: ms, Seq: n.seq.Next()}, i)
}

func drawProfile(t *rapid.T) string {
	return rapid.SampledFrom(append(timing.ProfileNames(), "")).Draw(t, "profile")
}

func (w *world) setProfile(t *rapid.T) {
	w.changes++
	w.propose(setProfile(drawProfile(t), fmt.Sprint(w.changes)), 0)
}

func (w *world) settleProfile(*rapid.T) {
	if l := w.leader(); l.lease.MaySettle(w.local(l.clock), w.state) {
		w.propose(fsm.Command{Kind: fsm.KindSettleProfile, Change: w.state.ProfileChange}, 0)
	}
}

func (w *world) commit(t *rapid.T) {
	if len(w.proposals) == 0 {
		return
	}

	w.applyFirst()
}

func (w *world) applyFirst() {
	p := w.proposals[0]
	w.proposals = w.proposals[1:]

	next, err := w.state.Apply(p.command)
	if err != nil {
		return
	}

	w.state = next
	w.leader().lease.Begin(w.local(w.leader().clock), next.Epoch)

	// Once a hold is recorded while the lease is valid, the holder may restart antlerd.
	n := w.nodes[p.node]
	if p.command.Kind == fsm.KindHold && p.command.HoldMS > 0 &&
		n.run == p.run && n.lease.Valid(w.local(n.clock), p.command.Epoch) && !w.holdPending(p.node) {
		w.replace(p.node, w.now.Add(next.HoldFor()))
	}
}

// holdPending reports whether the node has another hold request in flight. The node waits for each request before it
// sends the next, so the restart follows the last one.
func (w *world) holdPending(node int) bool {
	return slices.ContainsFunc(w.proposals, func(p proposal) bool {
		return p.command.Kind == fsm.KindHold && p.node == node && p.run == w.nodes[node].run
	})
}

// restart restarts antlerd without a hold. The new run does not watch the old lease, so the model lets the node serve
// until that lease's end and no longer.
func (w *world) restart(t *rapid.T) {
	i, n := w.node(t)
	w.replace(i, n.servesUntil)
}

func (w *world) replace(i int, servesUntil time.Time) {
	n := w.nodes[i]
	n.run++
	n.seq = lease.NewSequence(n.run)
	n.lease = lease.HolderLease{}
	n.servesUntil = servesUntil
}

// check fails if a node serves while another has a valid lease.
func (w *world) check(t *rapid.T) {
	for _, n := range w.nodes {
		if !n.lease.Valid(w.local(n.clock), w.state.Epoch) {
			continue
		}

		for _, other := range w.nodes {
			if other != n && other.servesUntil.After(w.now) {
				t.Fatalf("%s has a lease of epoch %d at %s, while %s serves until %s",
					n.name, w.state.Epoch, w.now.Format("05.000"), other.name, other.servesUntil.Format("05.000"))
			}
		}
	}
}

// take removes a random message, if there is one.
func take[T any](t *rapid.T, from *[]T) (taken T, ok bool) {
	if len(*from) == 0 {
		return taken, false
	}

	i := rapid.IntRange(0, len(*from)-1).Draw(t, "message")
	taken = (*from)[i]
	*from = append((*from)[:i:i], (*from)[i+1:]...)

	return taken, true
}
