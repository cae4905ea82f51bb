package authority

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/lease"
	"antler/services/host/wait"
)

// With a shared log the holder is also the leader, so a failover begins with an election, and clients wait for it.
// Raft's own election takes one to three heartbeat timeouts. So after LeaderSilence the other voters compare their
// positions, and if a majority has lost the leader, the best placed one campaigns (campaign.go). With one candidate,
// whose log is the longest, the vote does not split. If the campaign fails anyway, Raft's own election follows.

// chosenAsCandidate reports whether the holder has been silent as the leader for LeaderSilence, and this node is the
// one to replace it.
func (a *Authority) chosenAsCandidate(ctx context.Context, raftNode *consensus.Node, contact leaderContact) bool {
	leader, times := raftNode.Leader(), a.times()
	if leader == "" || leader == a.config.Self || leader != a.knownState().Holder {
		return false
	}

	// Wait for the rest of LeaderSilence from now. If this node has stalled, the leader's messages are about to arrive.
	rest := times.LeaderSilence - times.PreVoteDelay()
	if wait.Sleep(ctx, rest) != nil || a.lastLeaderContact(raftNode) != contact {
		return false
	}

	voters := raftNode.Voters()
	standbys := a.collectStandbys(ctx, voters, leader, rest)

	return lease.Candidate(times, len(voters), standbys) == a.config.Self && a.lastLeaderContact(raftNode) == contact
}

// collectStandbys returns the positions of this node and of the other voters, except the leader, that answer in time.
func (a *Authority) collectStandbys(ctx context.Context, voters []raft.Server, leader string, timeout time.Duration) map[string]lease.Standby {
	// Cancel instead of setting a deadline, which would drop the connection to a node that is merely slow.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(timeout, cancel).Stop()

	type answer struct {
		name    string
		standby *antlerv1.Standby
	}

	answers, asked := make(chan answer, len(voters)), 0

	for _, v := range voters {
		if name := string(v.ID); name != leader {
			asked++

			go func() { answers <- answer{name, a.askStandby(ctx, name)} }()
		}
	}

	standbys := map[string]lease.Standby{}

	for range asked {
		if got := <-answers; got.standby != nil {
			standbys[got.name] = lease.Standby{
				Term: got.standby.GetTerm(), Follower: got.standby.GetFollower(), Silence: got.standby.GetSilence().AsDuration(),
				LastIndex: got.standby.GetLastIndex(), Unstable: got.standby.GetUnstable(),
			}
		}
	}

	return standbys
}

// askStandby returns a voter's position, or nil if it does not answer or does not vote.
func (a *Authority) askStandby(ctx context.Context, name string) *antlerv1.Standby {
	if name == a.config.Self {
		a.mu.Lock()
		defer a.mu.Unlock()

		return a.standbyLocked()
	}

	voter, err := a.peers.call(name)
	if err != nil {
		return nil
	}

	answer, _ := voter.Hello(ctx, &antlerv1.HelloRequest{ClusterId: a.config.ClusterID}) // nil after an error

	return answer.GetStandby()
}

// standbyLocked returns this node's position, or nil if it does not vote. The caller holds a.mu.
func (a *Authority) standbyLocked() *antlerv1.Standby {
	if a.raftNode == nil || a.voteError != nil {
		return nil
	}

	now, contact := a.config.Now(), a.lastLeaderContactLocked(a.raftNode)

	return &antlerv1.Standby{
		Term: contact.term, Follower: a.raftNode.Raft.State() == raft.Follower, Silence: durationpb.New(now.Sub(contact.at)),
		LastIndex: a.raftNode.Raft.LastIndex(), Unstable: a.stability.Unstable(a.timesLocked(), now),
	}
}
