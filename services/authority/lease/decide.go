package lease

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/timing"
)

// Input is everything that the leader's decision depends on.
type Input struct {
	Now  time.Time
	Self string
	// Timing has the times of the recorded profile.
	Timing  timing.Timing
	Members []Member
	// AwaitRestore is the configuration key metadata.awaitRestore.
	AwaitRestore bool
	// Lossy is true if mfsmaster acknowledges changes before they are replicated.
	Lossy bool
	// State is the last applied state.
	State fsm.State
	// Nodes has the last report of each node.
	Nodes map[string]NodeView
	// GrantAt is the earliest time at which the next epoch may be granted. See LeaderLease.GrantAt.
	GrantAt time.Time
	// Renewed and MaySettle are the results of LeaderLease's methods.
	Renewed, MaySettle bool
	// LeaderSince is when this leader's term began, and LastTransfer is when it last tried to transfer the leadership.
	LeaderSince, LastTransfer time.Time
	// Transfers counts the attempts in this term and epoch. All have failed, because a transfer ends the term.
	Transfers int
	// EpochSince, ReleasedSince and TargetSince are when the leader first saw the current epoch, its release and the
	// switchover target.
	EpochSince, ReleasedSince, TargetSince time.Time
	// FailedAt is when the leader first saw each node's last release after a failure.
	FailedAt map[string]time.Time
}

// Member is a node of the cluster.
type Member struct {
	Name string
	// Voter is true if the node votes in Raft. Replica is true if it is configured to hold a metadata replica.
	Voter, Replica bool
}

// NodeView is a node's last report, and when the leader received it.
type NodeView struct {
	LastSeen time.Time
	Report   resources.Report
	// Clock is the node's wall clock at the time of the report.
	Clock time.Time
	// FollowsSince is since when the node's Raft has followed this leader without an outage, or zero if it does not.
	FollowsSince time.Time
	// ReturnedAt is when the node last returned from an outage, or zero.
	ReturnedAt time.Time
}

// ActionKind is the type of an Action.
type ActionKind string

// Action kinds.
const (
	ActWait          ActionKind = "wait"
	ActConsent       ActionKind = "consent"
	ActGrant         ActionKind = "grant"
	ActTransfer      ActionKind = "transfer"
	ActClearTarget   ActionKind = "clear-target"
	ActGuard         ActionKind = "guard"
	ActDead          ActionKind = "dead"
	ActSettleProfile ActionKind = "settle-profile"
	ActClearProfile  ActionKind = "clear-profile"
)

// Action is the leader's decision.
type Action struct {
	Kind ActionKind
	// Node is the node that receives the grant or the leadership, whose guard or death is recorded, or that does
	// not support the timing profile.
	Node string
	// Replicas are the replicas of a consent.
	Replicas []string
	// Guard is the guard for ActGuard and ActDead.
	Guard fsm.Guard
	// Change is the change of the timing profile that ActSettleProfile completes.
	Change string
	// Reason explains why the cluster has no active node, and what the operator can do.
	Reason string
}

// Decide returns the leader's next action. It is a pure function. The leader calls it after every event, and at least
// once per RenewInterval.
func Decide(s Input) Action {
	action := s.decideEpoch()
	if action.Kind != ActWait || s.State.Phase == fsm.PhaseNone {
		return action
	}

	for _, decide := range []func() (Action, bool){s.decideProfile, s.decideGuards} {
		if other, due := decide(); due {
			other.Reason = action.Reason

			return other
		}
	}

	return action
}

// decideEpoch decides on the consent, the grant and the placement of the leader.
func (s Input) decideEpoch() Action {
	switch {
	case s.State.Phase == fsm.PhaseNone:
		return s.decideConsent()
	case s.State.Holder != "" && s.Now.Before(s.GrantAt):
		return s.decideWhileLeased()
	case s.Now.Before(s.GrantAt):
		return Action{Kind: ActWait, Reason: fmt.Sprintf("epoch %d was released; waiting for its last lease to expire", s.State.Epoch)}
	default:
		return s.decideGrant()
	}
}

// decideConsent gives the consent once every metadata node has a blank device and every voter is reachable to record
// it.
func (s Input) decideConsent() Action {
	var replicas, missing []string

	for _, m := range s.Members {
		if m.Voter && !s.alive(m.Name) {
			missing = append(missing, m.Name+" has not reported")

			continue
		}

		if !m.Replica {
			continue
		}

		report := s.Nodes[m.Name].Report

		switch r := report.Replica; {
		case r.Phase != string(resources.ReplicaPhaseBlank):
			missing = append(missing, fmt.Sprintf("%s: the replica device is %s, not blank: %s", m.Name, orUnknown(r.Phase), orUnknown(r.Error)))
		case report.AddressError != "":
			missing = append(missing, fmt.Sprintf("%s: floating address: %s", m.Name, report.AddressError))
		default:
			replicas = append(replicas, m.Name)
		}
	}

	if len(missing) > 0 || len(replicas) == 0 {
		return Action{Kind: ActWait, Reason: "the cluster is not formed yet: " + strings.Join(missing, "; ")}
	}

	slices.Sort(replicas)

	return Action{Kind: ActConsent, Replicas: replicas}
}

// decideWhileLeased handles the normal case, in which the holder's lease may be valid.
func (s Input) decideWhileLeased() Action {
	if s.State.Target != "" && !s.Now.Before(s.TargetSince.Add(s.Timing.SwitchoverDeadline)) {
		return Action{Kind: ActClearTarget}
	}

	if to := s.nextLeader(); to != "" {
		return Action{Kind: ActTransfer, Node: to}
	}

	return Action{Kind: ActWait}
}

// decideGrant selects the next holder, once every lease has expired.
func (s Input) decideGrant() Action {
	var reasons []string

	// The first holder declares the blank replicas identical, so all of them must be available.
	if waiting := s.firstGrantBlocker(); waiting != "" {
		return Action{Kind: ActWait, Reason: "the consent is recorded, but " + waiting}
	}

	if s.AwaitRestore && s.State.Phase == fsm.PhaseForming && s.State.MetaVersion == 0 {
		return Action{Kind: ActWait, Reason: awaitRestoreReason}
	}

	for _, n := range s.candidates() {
		why := s.whyIneligible(n)
		if why == "" {
			return Action{Kind: ActGrant, Node: n}
		}

		// The report of a switchover's target may be one or two renewals late. After that, any holder is better than
		// none.
		if n == s.State.Target && s.Now.Before(s.ReleasedSince.Add(s.Timing.AliveWithin)) {
			return Action{Kind: ActWait, Reason: fmt.Sprintf("waiting for %s, the target of the switchover: %s", n, why)}
		}

		reasons = append(reasons, n+" "+why)
	}

	if s.State.Holder != "" {
		reasons = append(reasons, s.State.Holder+" holds the epoch, but its lease has expired")
	}

	for _, n := range s.State.Replicas {
		if !s.State.IsUpToDate(n) {
			reasons = append(reasons, n+" lacks acknowledged writes")
		}
	}

	return Action{Kind: ActWait, Reason: "no node can become active: " + strings.Join(reasons, "; ") +
		": bring back an up-to-date replica, or accept the loss of writes with \"antlerctl failover NODE --force --reason WHY\"; " +
		"if no replica is left, see \"antlerctl metadata sources\""}
}

// awaitRestoreReason is the wait reason of a new cluster that is configured to restore the metadata of a lost one. It
// serves nothing first, so there is no other metadata to confuse with the restored one.
const awaitRestoreReason = "the replicas are created, and metadata.awaitRestore prevents this cluster from creating a new file system: " +
	"run \"antlerctl metadata import\" with the old metadata, or see \"antlerctl metadata sources\" and \"antlerctl metadata restore\"; " +
	"to start with an empty file system, remove the setting from the configuration of all nodes"

// firstGrantBlocker describes a replica that the first grant is waiting for, or returns "".
func (s Input) firstGrantBlocker() string {
	if s.State.Epoch > 0 {
		return ""
	}

	for _, n := range s.State.Replicas {
		if why := s.whyIneligible(n); why != "" {
			return n + " " + why
		}
	}

	return ""
}

// candidates returns the up-to-date replicas in order of preference. A holder whose lease has expired is excluded: if
// it returns, it keeps its epoch by renewing the lease.
func (s Input) candidates() []string {
	nodes := slices.DeleteFunc(slices.Clone(s.State.UpToDate), func(n string) bool { return n == s.State.Holder })

	return SortByPreference(nodes,
		func(n string) bool { return n == s.State.Target },
		func(n string) bool { return !s.Nodes[n].Report.Unstable },
		func(n string) bool { return !s.releasedLastEpoch(n) },
		func(n string) bool { return s.Nodes[n].Report.Follower.Phase == resources.FollowerPhaseReady },
		// With a shared log, any other holder needs a leadership transfer.
		func(n string) bool { return s.Timing.SharedLog && n == s.Self },
	)
}

// SortByPreference sorts the nodes in place and returns them. The first criterion that only one of two nodes meets puts
// that node first. Otherwise they keep their order.
func SortByPreference(nodes []string, criteria ...func(node string) bool) []string {
	slices.SortStableFunc(nodes, func(a, b string) int {
		for _, meets := range criteria {
			switch {
			case meets(a) == meets(b):
			case meets(a):
				return -1
			default:
				return 1
			}
		}

		return 0
	})

	return nodes
}

func (s Input) releasedLastEpoch(n string) bool {
	g, ok := s.State.GiveUps[n]

	return ok && g.Epoch == s.State.Epoch
}

// whyIneligible returns the reason why the node cannot be granted an epoch now, or "".
func (s Input) whyIneligible(n string) string {
	report := s.Nodes[n].Report

	switch {
	case !s.alive(n):
		return "is unreachable"
	case report.Leaving:
		return "is shutting down"
	case report.Replica.Phase != string(resources.ReplicaPhaseUp):
		return fmt.Sprintf("has no running replica (%s): %s", orUnknown(report.Replica.Phase), orUnknown(report.Replica.Error))
	case s.State.Formatted() && !slices.Contains([]string{"UpToDate", "Consistent"}, report.Replica.Disk):
		return fmt.Sprintf("has a replica that is %s", orUnknown(report.Replica.Disk))
	}

	if until := s.backoffUntil(n); s.Now.Before(until) {
		return fmt.Sprintf("failed (%s) and will be retried in %s", s.State.GiveUps[n].Reason, until.Sub(s.Now).Round(time.Second))
	}

	return ""
}

// backoffUntil returns the time until which a failed node is granted no epoch. The backoff doubles with each
// consecutive failure, unless another node has held an epoch since without failing. In that case the cause of the
// failure may be gone, and this node may be the only candidate left.
func (s Input) backoffUntil(n string) time.Time {
	g := s.State.GiveUps[n]
	if !g.Failed || g.Streak == 0 {
		return time.Time{}
	}

	wait := s.Timing.FailureBackoff

	if g.Epoch == s.State.Epoch || s.lastHolderFailed() {
		for i := 1; i < g.Streak && wait < s.Timing.FailureBackoffMax; i++ {
			wait *= 2
		}
	}

	return s.FailedAt[n].Add(min(wait, s.Timing.FailureBackoffMax))
}

// lastHolderFailed reports whether the holder of the last epoch released it because of a failure.
func (s Input) lastHolderFailed() bool {
	g := s.State.GiveUps[s.State.LastHolder]

	return g.Epoch == s.State.Epoch && g.Failed
}

func (s Input) alive(n string) bool { return s.Nodes[n].Alive(s.Now, s.Timing) }

// Alive reports whether the node has reported within AliveWithin.
func (n NodeView) Alive(now time.Time, t timing.Timing) bool {
	return !n.LastSeen.IsZero() && now.Sub(n.LastSeen) <= t.AliveWithin
}

func latest(times ...time.Time) time.Time {
	return slices.MaxFunc(times, time.Time.Compare)
}

func orUnknown(s string) string {
	if s == "" {
		return "unknown"
	}

	return s
}
