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

// Who votes is Raft's own configuration. It begins with what the configuration of all
// nodes says, and follows that later only by a person's word: nodes get a changed file one
// after the other, and until the last one has it they don't agree.
//
// Who joins is written down by all others with its store, as a voter that comes back without
// its memory is (replace.go). It learns the quorum's log before it gets its vote: a vote
// of one that can't be reached, or has forgotten what was committed, would count against the
// rest.
//
// Who leaves is forgotten by all others first. Its store remembers voters of a time that is
// over, so it must vouch for nobody later: a node sets it aside once it doesn't vote by its
// own configuration, and should it join again it begins anew.

// VoterChange is who votes in the quorum, and by how much that differs from the voters of
// the configuration, or did: who joins, and who leaves. All are sorted.
type VoterChange struct{ Voters, Join, Leave []string }

// VoterChange looks. With a Rejection, which says why it can't be done now, comes what
// was found.
func (a *Authority) VoterChange(ctx context.Context) (VoterChange, error) {
	return a.askVoters(ctx, &antlerv1.AlignVotersRequest{})
}

// ChangeVoters has the quorum take over the voters of the configuration, and returns what
// that changed. Who and why are recorded.
func (a *Authority) ChangeVoters(ctx context.Context, who, why string) (VoterChange, error) {
	planned, err := a.VoterChange(ctx)
	if err != nil {
		return planned, err
	}

	// Where another leader had to go on, its answer has only what was left.
	change, err := a.askVoters(ctx, &antlerv1.AlignVotersRequest{Apply: true, Who: who, Why: why})
	change.Join, change.Leave = planned.Join, planned.Leave

	return change, err
}

func (a *Authority) askVoters(ctx context.Context, request *antlerv1.AlignVotersRequest) (VoterChange, error) {
	request.Voters = namesOf(a.voters())

	answer, err := askLeader(ctx, a, func(ctx context.Context, to string) (*antlerv1.AlignVotersResponse, error) {
		if to == a.config.Self {
			return a.answerVoters(ctx, request)
		}

		leader, err := a.peers.call(to)
		if err != nil {
			return nil, err
		}

		return leader.AlignVoters(ctx, request)
	})
	if err != nil {
		return VoterChange{}, fmt.Errorf("look who votes: %w", err)
	}

	change := VoterChange{answer.GetVoters(), answer.GetJoin(), answer.GetLeave()}
	if answer.GetRefused() != "" {
		return change, &fsm.Rejection{Code: fsm.ErrCannotChangeVoters, Detail: answer.GetRefused()}
	}

	return change, nil
}

// answerVoters looks, and goes through the steps if it is to.
func (a *Authority) answerVoters(ctx context.Context, request *antlerv1.AlignVotersRequest) (*antlerv1.AlignVotersResponse, error) {
	l, leader := a.leadership()
	if l == nil {
		return &antlerv1.AlignVotersResponse{NotLeader: true, Leader: leader}, nil
	}

	leaves := !slices.Contains(request.GetVoters(), a.config.Self)
	if leaves && request.GetApply() {
		return &antlerv1.AlignVotersResponse{NotLeader: true}, a.handOver(ctx, l, request.GetVoters())
	}

	var err error

	change := l.difference(request.GetVoters())

	// Who is to leave can't tell: it has the old configuration.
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

	stores, err := a.agree(ctx, l, change, request.GetVoters())
	if err != nil || !request.GetApply() {
		return err
	}

	return a.changeVoters(ctx, l, change, stores, request)
}

// handOver the leadership to the first of the nodes that can take it: this one is to leave
// the quorum.
func (a *Authority) handOver(ctx context.Context, l *leadership, to []string) error {
	failed := fmt.Errorf("%s leads the quorum and is to leave it, and none of %s can lead", a.config.Self, strings.Join(to, ", "))

	for _, v := range l.quorum.Voters() {
		if !slices.Contains(to, string(v.ID)) {
			continue
		}

		err := consensus.Await(ctx, l.quorum.Raft.LeadershipTransferToServer(v.ID, v.Address))
		if err == nil {
			return nil
		}

		failed = errors.Join(failed, fmt.Errorf("%s: %w", v.ID, err))
	}

	return failed
}

// difference between who votes and who is to.
func (l *leadership) difference(wanted []string) VoterChange {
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

// voterNames are those of the quorum, sorted.
func (l *leadership) voterNames() []string {
	var names []string
	for _, v := range l.quorum.Voters() {
		names = append(names, string(v.ID))
	}

	slices.Sort(names)

	return names
}

// namesOf the members, sorted.
func namesOf(members []Member) []string {
	names := make([]string, 0, len(members))
	for _, m := range members {
		names = append(names, m.Name)
	}

	slices.Sort(names)

	return names
}
