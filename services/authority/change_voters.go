package authority

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
)

// checkVotersAgree verifies that all configured voters have the same voters in their configuration, and returns the
// stores of the joining nodes. wanted are the voters according to the node that the operator called.
func (a *Authority) checkVotersAgree(ctx context.Context, l *leadership, change VoterChange, wanted []string) (stores map[string]string, err error) {
	if err := l.confirmLeadership(ctx, "", 0); err != nil {
		return nil, fmt.Errorf("%w: bring back a majority of the voters", err) // or the leadership has moved
	}

	if err := checkSameVoters(a.config.Self, namesOf(a.voters()), wanted); err != nil {
		return nil, err
	}

	if state, _ := l.raftNode.FSM.Read(); a.config.Engine != nil && slices.Contains(change.Leave, state.Holder) {
		return nil, fsm.Reject(fsm.ErrCannotChangeVoters, "%s must leave the quorum but is the active node: run \"antlerctl switchover\" first", state.Holder)
	}

	stores = map[string]string{}

	for _, m := range a.otherVoters() {
		answer, err := a.helloPatiently(ctx, m)
		if err != nil {
			return nil, fsm.Reject(fsm.ErrCannotChangeVoters, "%s is required but unreachable (%v): every voter must know the others", m.Name, err)
		}

		if err := checkSameVoters(m.Name, answer.GetVoters(), wanted); err != nil {
			return nil, err
		}

		if !slices.Contains(change.Join, m.Name) {
			continue
		}

		stores[m.Name] = answer.GetIncarnation()

		switch {
		case answer.GetIncarnation() == "":
			return nil, fsm.Reject(fsm.ErrCannotChangeVoters, "%s has no usable store: see its log", m.Name)
		case answer.GetTakenPart() && answer.GetIncarnation() != a.rosterEntry(m.Name):
			return nil, fsm.Reject(fsm.ErrCannotChangeVoters, "store %s of %s has voted before and was retired: stop antlerd there, move %s away, start antlerd",
				answer.GetIncarnation(), m.Name, a.config.Dir)
		}
	}

	return stores, nil
}

func checkSameVoters(node string, voters, wanted []string) error {
	switch {
	case len(voters) == 0:
		return fsm.Reject(fsm.ErrCannotChangeVoters, "antlerd on %s is too old to report its configured voters: upgrade it first", node)
	case !slices.Equal(voters, wanted):
		return fsm.Reject(fsm.ErrCannotChangeVoters, "the voters are %s in the configuration of %s, but %s on the node that received the request: apply the new configuration to all future voters, and send the request to one of them",
			strings.Join(voters, ", "), node, strings.Join(wanted, ", "))
	default:
		return nil
	}
}

// changeVoters changes one voter at a time, so that any two consecutive majorities overlap. It adds before it removes,
// so there are never fewer voters than before or after the change.
func (a *Authority) changeVoters(ctx context.Context, l *leadership, change VoterChange, stores map[string]string, request *antlerv1.AlignVotersRequest) error {
	for _, name := range change.Join {
		audited, err := a.auditVoterChange(ctx, l, name, "joins", request)
		if err != nil {
			return err
		}

		if err := a.updateRosters(ctx, name, stores[name]); err != nil {
			return err
		}

		if err := a.catchUp(ctx, l, name, audited); err != nil {
			return err
		}
	}

	// The votes come last, so that a slow transfer does not leave an even number of voters.
	for _, name := range change.Join {
		if err := a.addVoter(ctx, l, name); err != nil {
			return err
		}
	}

	for _, name := range change.Leave {
		if _, err := a.auditVoterChange(ctx, l, name, "leaves", request); err != nil {
			return err
		}

		if err := a.updateRosters(ctx, name, ""); err != nil {
			return err
		}

		if err := consensus.Await(ctx, l.raftNode.Raft.RemoveServer(raft.ServerID(name), 0, a.config.Timing.ApplyTimeout)); err != nil {
			return fmt.Errorf("remove %s from the quorum: %w", name, err)
		}
	}

	if err := a.alignReplicas(ctx, l); err != nil {
		return err
	}

	a.config.Logger.Info("the voters now match the configuration",
		zap.Strings("joined", change.Join), zap.Strings("left", change.Leave), zap.String("who", request.GetWho()))

	return nil
}

// catchUpTimeoutFactor times ApplyTimeout is the time that a joining node has to receive the log. Two nodes must fit
// into leaderCallTimeout.
const catchUpTimeoutFactor = 4

// catchUp adds the node as a non-voter, and waits until it has the log up to index, an entry of this term.
func (a *Authority) catchUp(ctx context.Context, l *leadership, name string, index uint64) error {
	timeout := catchUpTimeoutFactor * a.config.Timing.ApplyTimeout

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	address, err := a.raftConfig().ServerAddr(raft.ServerID(name))
	if err != nil {
		return err
	}

	learner := raft.Server{ID: raft.ServerID(name), Address: address}
	if err := consensus.Await(ctx, l.raftNode.Raft.AddNonvoter(learner.ID, address, 0, a.config.Timing.ApplyTimeout)); err != nil {
		return fmt.Errorf("add %s as a non-voter: %w", name, err)
	}

	for {
		// If the term has ended, the request is repeated on the next leader.
		err := l.checkCaughtUp(learner, index)
		if err == nil || errors.Is(err, consensus.ErrTermEnded) {
			return err
		}

		select {
		case <-ctx.Done():
			return fsm.Reject(fsm.ErrCannotChangeVoters, "%s did not receive the Raft log within %s, and does not vote yet (%v): a large transfer continues, so retry; otherwise check its log, and that all nodes can reach its TCP port %d",
				name, timeout, err, constants.RaftPort)
		case <-time.After(a.config.Timing.RenewInterval / 2):
		}
	}
}

// auditVoterChange records the operator's decision in the audit trail, and returns its log index. It reuses
// KindReplaceStore: the state does not contain the voters, and an older voter would reject a new command kind, so that
// its state would diverge.
func (a *Authority) auditVoterChange(ctx context.Context, l *leadership, node, verb string, request *antlerv1.AlignVotersRequest) (index uint64, err error) {
	if request.GetWhy() == "" {
		return 0, fsm.Reject(fsm.ErrCannotChangeVoters, "change the voters: a reason is required")
	}

	out := l.apply(ctx, fsm.Command{
		Kind: fsm.KindReplaceStore, Node: node, Who: request.GetWho(), Why: node + " " + verb + ": " + request.GetWhy(), At: a.config.Now().Unix(),
	})

	return out.Index, out.Err
}
