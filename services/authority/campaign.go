package authority

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"antler/services/authority/consensus"
)

// When the leader fails, Raft needs one to three heartbeat timeouts to replace it: each follower checks once in one to
// two timeouts, and none votes before it has detected the failure itself. The active node's lease would often expire
// first.
//
// So the holder campaigns after LeaderSilence, with the election that Raft provides for a leadership transfer
// (TimeoutNow). In that election the other voters vote even if they have not detected the failure yet. It is as safe
// as any other election. It gives up one property: normally a follower that alone has lost contact cannot depose the
// leader. But this follower would otherwise have to stop serving.

// leaderContact is this node's last contact with a leader, and its current term.
type leaderContact struct {
	at   time.Time
	term uint64
}

// campaignLoop monitors the contact with the leader until ctx is done, and campaigns if the leader fails.
func (a *Authority) campaignLoop(ctx context.Context, raftNode *consensus.Node) {
	var campaigned leaderContact

	for {
		timing, contact := a.times(), a.lastLeaderContact(raftNode)

		// Ask the other voters early, so that their answers arrive before LeaderSilence has passed.
		wait := timing.PreVoteDelay() - a.config.Now().Sub(contact.at)
		if wait <= 0 {
			wait = timing.RenewInterval / 2 // retry before Raft's own heartbeat timeout expires

			if contact != campaigned && a.shouldCampaign(ctx, raftNode, contact) && a.campaign(raftNode) {
				campaigned = contact
			}
		}

		a.probeDeposedLeader(raftNode)

		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// shouldCampaign reports whether this node must replace the silent leader: to keep its lease, or because the leader was
// the holder (election.go).
func (a *Authority) shouldCampaign(ctx context.Context, raftNode *consensus.Node, contact leaderContact) bool {
	if a.leaseAtRisk(raftNode) {
		return a.quorumReachable(ctx, raftNode) && a.leaderStaysSilent(ctx, raftNode, contact)
	}

	return a.config.Timing.SharedLog && a.chosenAsCandidate(ctx, raftNode, contact)
}

// lastLeaderContact returns the later of Raft's last contact and the last answered renewal.
func (a *Authority) lastLeaderContact(raftNode *consensus.Node) leaderContact {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.lastLeaderContactLocked(raftNode)
}

func (a *Authority) lastLeaderContactLocked(raftNode *consensus.Node) leaderContact {
	at := a.lastContact
	if contact := raftNode.Raft.LastContact(); contact.After(at) {
		at = contact
	}

	return leaderContact{at, raftNode.Raft.CurrentTerm()}
}

// leaseAtRisk reports whether this node has a valid lease, and depends on another node as the leader to renew it.
func (a *Authority) leaseAtRisk(raftNode *consensus.Node) bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.holdsLocked() && a.lease.Valid(a.config.Now(), a.state.Epoch) && raftNode.Raft.State() == raft.Follower
}

// quorumReachable reports whether this node and the voters that answer it form a quorum without the leader. An
// isolated node gains nothing from a campaign, and would return with a higher term that deposes the working leader.
// The probe is Raft's pre-vote request, which changes no state on the receiver.
func (a *Authority) quorumReachable(ctx context.Context, raftNode *consensus.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, a.config.Timing.RaftHeartbeat)
	defer cancel()

	voters, leader := raftNode.Voters(), raftNode.Leader()
	answers := make(chan error, len(voters))
	outstanding := 0

	for _, v := range voters {
		if name := string(v.ID); name != a.config.Self && name != leader {
			outstanding++

			go func() { answers <- raftNode.PreVote(v) }()
		}
	}

	for missing := len(voters) / 2; missing > 0; {
		if outstanding < missing {
			return false
		}

		select {
		case <-ctx.Done():
			return false
		case err := <-answers:
			outstanding--

			if err == nil {
				missing--
			}
		}
	}

	return true
}

// leaderStaysSilent waits until LeaderSilence has passed. It reports whether there was still no contact and the lease
// is still at risk. If this node is no longer a follower, its Raft has started an election of its own.
func (a *Authority) leaderStaysSilent(ctx context.Context, raftNode *consensus.Node, contact leaderContact) bool {
	timer := time.NewTimer(a.times().LeaderSilence - a.config.Now().Sub(contact.at))
	defer timer.Stop()

	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
	}

	return a.lastLeaderContact(raftNode) == contact && a.leaseAtRisk(raftNode)
}

// campaign starts an election immediately, without a pre-vote.
func (a *Authority) campaign(raftNode *consensus.Node) bool {
	leader := raftNode.Leader()
	a.config.Logger.Info("campaigning for Raft leadership: the leader is unreachable", zap.String("leader", leader))

	err := raftNode.Transport.TimeoutNow(raft.ServerID(a.self.Name), raft.ServerAddress(a.self.RaftAddress),
		&raft.TimeoutNowRequest{RPCHeader: raftNode.Header()}, &raft.TimeoutNowResponse{})
	if err != nil {
		a.config.Logger.Warn("campaign failed", zap.Error(fmt.Errorf("send TimeoutNow to the local Raft: %w", err)))

		return false
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	a.deposedLeader, a.deposedProbedAt = cmp.Or(leader, a.deposedLeader), a.config.Now()

	return true
}

// probeDeposedLeader probes the leader that this node has deposed, once per DeposedLeaderBackoff. It must not get the
// leadership back until it answers, because it would be deposed again.
func (a *Authority) probeDeposedLeader(raftNode *consensus.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()

	deposed := a.deposedLeader
	if deposed == "" || a.config.Now().Sub(a.deposedProbedAt) < a.config.Timing.DeposedLeaderBackoff {
		return
	}

	a.deposedProbedAt = a.config.Now()

	for _, v := range raftNode.Voters() {
		if string(v.ID) == deposed {
			go func() { a.handleProbeResult(deposed, raftNode.PreVote(v)) }()
		}
	}
}

func (a *Authority) handleProbeResult(name string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if err == nil && a.deposedLeader == name {
		a.deposedLeader = ""
	}
}
