package authority

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
)

// The voters are defined by Raft's configuration. It starts as the voters of the configuration file, and follows a
// changed file only on the operator's request. Nodes receive a new file one at a time, and disagree until the last one
// has it.
//
// A joining node's store is first recorded by all other voters, as for a replaced store (replace_store.go). The node
// then receives the log before it gets a vote. A voter that is unreachable, or lacks committed entries, would count
// against the majority.
//
// A leaving node is first removed from the other voters' rosters. Its store has an outdated roster and must never
// confirm another node's store. So a node archives its store once its own configuration no longer makes it a voter,
// and starts with a new store if it joins again.

// VoterChange lists the voters of the quorum, and the nodes that must join or leave, or have done so, to match the
// configuration file. All lists are sorted.
type VoterChange struct{ Voters, Join, Leave []string }

// VoterChange returns the pending change without applying it. If the change is not possible now, it returns it
// together with a Rejection that has the reason.
func (a *Authority) VoterChange(ctx context.Context) (VoterChange, error) {
	return a.requestVoters(ctx, &antlerv1.AlignVotersRequest{})
}

// ChangeVoters applies the voters of the configuration file to the quorum, and returns the change. who and why go into
// the audit trail.
func (a *Authority) ChangeVoters(ctx context.Context, who, why string) (VoterChange, error) {
	planned, err := a.VoterChange(ctx)
	if err != nil {
		return planned, err
	}

	// If another leader had to finish the change, its response lists only the remaining part.
	change, err := a.requestVoters(ctx, &antlerv1.AlignVotersRequest{Apply: true, Who: who, Why: why})
	change.Join, change.Leave = planned.Join, planned.Leave

	return change, err
}

func (a *Authority) requestVoters(ctx context.Context, request *antlerv1.AlignVotersRequest) (VoterChange, error) {
	request.Voters = namesOf(a.voters())

	answer, err := callLeader(ctx, a, func(ctx context.Context, to string) (*antlerv1.AlignVotersResponse, error) {
		if to == a.config.Self {
			return a.serveAlignVoters(ctx, request)
		}

		leader, err := a.peers.call(to)
		if err != nil {
			return nil, err
		}

		return leader.AlignVoters(ctx, request)
	})
	if err != nil {
		return VoterChange{}, fmt.Errorf("request the voters from the leader: %w", err)
	}

	change := VoterChange{answer.GetVoters(), answer.GetJoin(), answer.GetLeave()}
	if answer.GetRefused() != "" {
		return change, &fsm.Rejection{Code: fsm.ErrCannotChangeVoters, Detail: answer.GetRefused()}
	}

	return change, nil
}

// serveAlignVoters computes the change, and applies it if requested.
func (a *Authority) serveAlignVoters(ctx context.Context, request *antlerv1.AlignVotersRequest) (*antlerv1.AlignVotersResponse, error) {
	l, leader := a.leadership()
	if l == nil {
		return &antlerv1.AlignVotersResponse{NotLeader: true, Leader: leader}, nil
	}

	leaves := !slices.Contains(request.GetVoters(), a.config.Self)
	if leaves && request.GetApply() {
		return &antlerv1.AlignVotersResponse{NotLeader: true}, a.transferLeadership(ctx, l, request.GetVoters())
	}

	var err error

	change := l.diffVoters(request.GetVoters())

	// A leader that is leaving cannot check the change, because it has the old configuration.
	if !leaves {
		err = a.alignVoters(ctx, l, change, request)
	}

	answer := &antlerv1.AlignVotersResponse{Join: change.Join, Leave: change.Leave, Voters: l.voterNames()}

	if rejection := (*fsm.Rejection)(nil); errors.As(err, &rejection) {
		answer.Refused = rejection.Detail

		return answer, nil
	}

	return answer, err
}

func (a *Authority) alignVoters(ctx context.Context, l *leadership, change VoterChange, request *antlerv1.AlignVotersRequest) error {
	if len(change.Join)+len(change.Leave) == 0 {
		return nil
	}

	stores, err := a.checkVotersAgree(ctx, l, change, request.GetVoters())
	if err != nil || !request.GetApply() {
		return err
	}

	return a.changeVoters(ctx, l, change, stores, request)
}

// transferLeadership transfers the leadership to the first of the nodes that accepts it, because this node is leaving
// the quorum.
func (a *Authority) transferLeadership(ctx context.Context, l *leadership, to []string) error {
	failed := fmt.Errorf("%s is the Raft leader and must leave the quorum, but none of %s can take over the leadership", a.config.Self, strings.Join(to, ", "))

	for _, v := range l.raftNode.Voters() {
		if !slices.Contains(to, string(v.ID)) {
			continue
		}

		err := consensus.Await(ctx, l.raftNode.Raft.LeadershipTransferToServer(v.ID, v.Address))
		if err == nil {
			return nil
		}

		failed = errors.Join(failed, fmt.Errorf("%s: %w", v.ID, err))
	}

	return failed
}

// diffVoters compares Raft's voters with the wanted ones.
func (l *leadership) diffVoters(wanted []string) VoterChange {
	change := VoterChange{Voters: l.voterNames()}

	for _, name := range wanted {
		if !slices.Contains(change.Voters, name) {
			change.Join = append(change.Join, name)
		}
	}

	for _, name := range change.Voters {
		if !slices.Contains(wanted, name) {
			change.Leave = append(change.Leave, name)
		}
	}

	return change
}

// voterNames returns the sorted names of Raft's voters.
func (l *leadership) voterNames() []string {
	var names []string
	for _, v := range l.raftNode.Voters() {
		names = append(names, string(v.ID))
	}

	slices.Sort(names)

	return names
}

// namesOf returns the sorted names of the members.
func namesOf(members []Member) []string {
	names := make([]string, 0, len(members))
	for _, m := range members {
		names = append(names, m.Name)
	}

	slices.Sort(names)

	return names
}
