package authority

import (
	"context"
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

// agree asks all voters of the configuration whether they have the same ones in theirs, and
// returns the stores of those who join. wanted are those of the node that a person asked.
func (a *Authority) agree(ctx context.Context, l *leadership, change VoterChange, wanted []string) (stores map[string]string, err error) {
	if err := l.confirm(ctx, "", 0); err != nil {
		return nil, fmt.Errorf("%w: bring back enough of the other voters", err) // or another one leads now
	}

	if err := sameVoters(a.config.Self, namesOf(a.voters()), wanted); err != nil {
		return nil, err
	}

	stores = map[string]string{}

	for _, m := range a.otherVoters() {
		answer, err := a.hello(ctx, m, patient)
		if err != nil {
			return nil, fsm.Reject(fsm.ErrCannotChangeVoters, "%s must be there, and doesn't answer (%v): every voter has to know the others", m.Name, err)
		}

		if err := sameVoters(m.Name, answer.GetVoters(), wanted); err != nil {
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
			return nil, fsm.Reject(fsm.ErrCannotChangeVoters, "the store %s of %s has taken part before and was given up: stop antlerd there, move %s away, start antlerd",
				answer.GetIncarnation(), m.Name, a.config.Dir)
		}
	}

	return stores, nil
}

func sameVoters(node string, voters, wanted []string) error {
	switch {
	case len(voters) == 0:
		return fsm.Reject(fsm.ErrCannotChangeVoters, "the antlerd of %s is too old to tell the voters of its configuration: upgrade it first", node)
	case !slices.Equal(voters, wanted):
		return fsm.Reject(fsm.ErrCannotChangeVoters, "the voters are %s in the configuration of %s, and %s in that of the node that was asked: give all who are to vote the new one, and ask one of them",
			strings.Join(voters, ", "), node, strings.Join(wanted, ", "))
	default:
		return nil
	}
}

// changeVoters one after the other: any two majorities have one in common then. Who joins
// comes first, so that there are never fewer voters than before or after.
func (a *Authority) changeVoters(ctx context.Context, l *leadership, change VoterChange, stores map[string]string, request *antlerv1.AlignVotersRequest) error {
	for _, name := range change.Join {
		signed, err := a.signVoter(ctx, l, name, "joins", request)
		if err != nil {
			return err
		}

		if err := a.acceptEverywhere(ctx, name, stores[name]); err != nil {
			return err
		}

		if err := a.teach(ctx, l, name, signed); err != nil {
			return err
		}

		if err := a.admitVoter(ctx, l, name); err != nil {
			return err
		}
	}

	for _, name := range change.Leave {
		if _, err := a.signVoter(ctx, l, name, "leaves", request); err != nil {
			return err
		}

		if err := a.acceptEverywhere(ctx, name, ""); err != nil {
			return err
		}

		if err := consensus.Await(ctx, l.quorum.Raft.RemoveServer(raft.ServerID(name), 0, a.config.Timing.ApplyTimeout)); err != nil {
			return fmt.Errorf("take %s out of the quorum: %w", name, err)
		}
	}

	a.config.Logger.Info("the voters are those of the configuration",
		zap.Strings("joined", change.Join), zap.Strings("left", change.Leave), zap.String("who", request.GetWho()))

	return nil
}

// teachTimeouts is how many times ApplyTimeout a node gets for the quorum's log. Two of them have
// to be done before whoever asked gives up (leaderWait).
const teachTimeouts = 4

// teach the node the log of the quorum, in which it doesn't vote yet, up to an entry of this
// term.
func (a *Authority) teach(ctx context.Context, l *leadership, name string, index uint64) error {
	patience := teachTimeouts * a.config.Timing.ApplyTimeout

	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	address, err := a.parts().ServerAddr(raft.ServerID(name))
	if err != nil {
		return err
	}

	student := raft.Server{ID: raft.ServerID(name), Address: address}
	if err := consensus.Await(ctx, l.quorum.Raft.AddNonvoter(student.ID, address, 0, a.config.Timing.ApplyTimeout)); err != nil {
		return fmt.Errorf("have %s follow the quorum: %w", name, err)
	}

	for {
		err := l.askFor(student, index)
		if err == nil {
			return nil
		}

		select {
		case <-ctx.Done():
			return fsm.Reject(fsm.ErrCannotChangeVoters, "%s has not got the log of the quorum within %s, and doesn't vote yet (%v): see its log and whether all nodes reach its TCP port %d, and ask again",
				name, patience, err, constants.RaftPort)
		case <-time.After(a.config.Timing.RenewInterval / 2):
		}
	}
}

// signVoter records who decided it, and returns where in the log. It is no command of its
// own: the record has nothing of who votes, and a voter that doesn't know a command would
// have another record.
func (a *Authority) signVoter(ctx context.Context, l *leadership, node, what string, request *antlerv1.AlignVotersRequest) (index uint64, err error) {
	if request.GetWhy() == "" {
		return 0, fsm.Reject(fsm.ErrCannotChangeVoters, "say why")
	}

	out := l.apply(ctx, fsm.Command{
		Kind: fsm.KindReplaceStore, Node: node, Who: request.GetWho(), Why: node + " " + what + ": " + request.GetWhy(), At: a.config.Now().Unix(),
	})

	return out.Index, out.Err
}
