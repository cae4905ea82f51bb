package authority

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
)

// A voter that has lost its store may have promised what it no longer knows: a
// vote, or an entry that was committed because it had it. So it comes back as a
// new voter, in this order, each step of which can be repeated:
//
//  1. The quorum without it commits that it doesn't vote. That takes a majority
//     of the others, which no majority with the old promises can get around.
//  2. Every other voter writes down that the old store is nobody's any more, and
//     the new one is this node's (AcceptStore). From then on the old store is
//     refused by whichever voter it asks at its start (confirm): its disk may turn
//     up again.
//  3. The quorum commits that it votes. It begins like every voter, with the
//     voters of its configuration and nothing else in its log.

// Replacement is a voter that came back without its memory.
type Replacement struct {
	Node string
	// Old is the store that the cluster remembers, New the one with which the
	// node runs. They are the same where an earlier attempt got past step 2.
	Old, New string
}

// Replacement looks whether the node has lost its store. Its error is a Rejection
// that says why it can't be replaced.
func (a *Authority) Replacement(ctx context.Context, node string) (Replacement, error) {
	return a.askReplace(ctx, &antlerv1.ReplaceStoreRequest{Node: node})
}

// ReplaceStore gives the node its vote back with its new store. forget names the
// old one, which is given up for good; who and why are recorded.
func (a *Authority) ReplaceStore(ctx context.Context, node, forget, who, why string) error {
	if forget == "" {
		return fsm.Reject(fsm.ErrCannotReplace, "replace %s: name the store to forget", node)
	}

	_, err := a.askReplace(ctx, &antlerv1.ReplaceStoreRequest{Node: node, Forget: forget, Who: who, Why: why})

	return err
}

// askReplace has the leader look, or do it.
func (a *Authority) askReplace(ctx context.Context, request *antlerv1.ReplaceStoreRequest) (Replacement, error) {
	answer, err := askLeader(ctx, a, func(ctx context.Context, to string) (*antlerv1.ReplaceStoreResponse, error) {
		if to == a.config.Self {
			return a.answerReplace(ctx, request)
		}

		leader, err := a.peers.call(to)
		if err != nil {
			return nil, err
		}

		return leader.ReplaceStore(ctx, request)
	})
	if err != nil {
		return Replacement{}, fmt.Errorf("have %s replaced: %w", request.GetNode(), err)
	}

	return replacementFrom(request.GetNode(), answer)
}

func replacementFrom(node string, answer *antlerv1.ReplaceStoreResponse) (Replacement, error) {
	found := Replacement{Node: node, Old: answer.GetOldStore(), New: answer.GetNewStore()}
	if answer.GetRefused() == "" {
		return found, nil
	}

	return found, &fsm.Rejection{Code: fsm.ErrCannotReplace, Detail: answer.GetRefused()}
}

// answerReplace looks, and goes through the steps if the request names the store
// to forget.
func (a *Authority) answerReplace(ctx context.Context, request *antlerv1.ReplaceStoreRequest) (*antlerv1.ReplaceStoreResponse, error) {
	l, leader := a.leadership()
	if l == nil {
		return &antlerv1.ReplaceStoreResponse{NotLeader: true, Leader: leader}, nil
	}

	found, err := a.replaceable(ctx, l, request.GetNode())
	if err == nil && request.GetForget() != "" {
		err = a.replace(ctx, l, found, request)
	}

	answer := &antlerv1.ReplaceStoreResponse{OldStore: found.Old, NewStore: found.New}

	if rejection := (*fsm.Rejection)(nil); errors.As(err, &rejection) {
		answer.Refused = rejection.Detail

		return answer, nil
	}

	return answer, err
}

// patient is for a person's question: a node that has just started is called again first.
var patient = grpc.WaitForReady(true)

// replaceFirst is what comes before a replacement.
const replaceFirst = "to put another machine in its place, power this one off for good, and start the other with the same configuration file, a blank disk for its replica, and the old disks with chunks"

// replaceable says which store would be given up for which, or why not.
func (a *Authority) replaceable(ctx context.Context, l *leadership, node string) (Replacement, error) {
	found := Replacement{Node: node, Old: a.rosterEntry(node)}
	voters := a.voters()

	i := slices.IndexFunc(voters, func(m Member) bool { return m.Name == node })
	if i < 0 {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it is no voter, so it has no memory of the quorum: just start it", node)
	}

	if found.Old == "" {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it has not voted yet, so it has lost nothing: see \"antlerctl voters\"", node)
	}

	if node == a.config.Self {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it leads the quorum, so it has lost nothing: %s", node, replaceFirst)
	}

	answer, err := a.hello(ctx, voters[i], patient)
	if err != nil {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it does not answer (%v): start it with the configuration of the node that it replaces", node, err)
	}

	found.New = answer.GetIncarnation()

	switch {
	case found.New == "":
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: its store cannot be used, and it has no new one: stop antlerd there, move %s away, start antlerd", node, a.config.Dir)
	case found.New == found.Old && l.counts(node):
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it votes with the store that the cluster knows, so it has lost nothing: %s", node, replaceFirst)
	case answer.GetTakenPart() && found.New != found.Old:
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: its store %s has taken part before and was given up: stop antlerd there, move %s away, start antlerd", node, found.New, a.config.Dir)
	}

	return found, a.othersReady(ctx, l, node)
}

// counts reports whether the node votes in Raft's configuration.
func (l *leadership) counts(node string) bool {
	return slices.ContainsFunc(l.quorum.Raft.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
		return string(s.ID) == node && s.Suffrage == raft.Voter
	})
}

// othersReady says which other voter is missing: each has to write the new store
// down, and while the node is out of the quorum a majority of them must go on.
func (a *Authority) othersReady(ctx context.Context, l *leadership, node string) error {
	if err := l.confirm(ctx, "", 0); err != nil {
		return fmt.Errorf("%w: bring back enough of the other voters", err) // or another one leads now
	}

	for _, m := range a.voters() {
		if m.Name == node || m.Name == a.config.Self || a.rosterEntry(m.Name) == "" {
			continue
		}

		answer, err := a.hello(ctx, m, patient)
		if err == nil && !answer.GetTakenPart() {
			err = errors.New("it doesn't vote")
		}

		if err != nil {
			return fsm.Reject(fsm.ErrCannotReplace, "replace %s: %s must be there, and isn't (%v): every other voter has to forget the old store", node, m.Name, err)
		}
	}

	return nil
}

// replace goes through the steps.
func (a *Authority) replace(ctx context.Context, l *leadership, found Replacement, request *antlerv1.ReplaceStoreRequest) error {
	// Once it is forgotten here, nobody can name another one.
	if request.GetForget() != found.Old && found.Old != found.New {
		return fsm.Reject(fsm.ErrCannotReplace, "replace %s: its old store is %s, not %s: look again before you decide", found.Node, found.Old, request.GetForget())
	}

	signed := l.apply(ctx, fsm.Command{
		Kind: fsm.KindReplaceStore, Node: found.Node, Who: request.GetWho(), Why: request.GetWhy(), At: a.config.Now().Unix(),
	})
	if signed.Err != nil {
		return signed.Err
	}

	id := raft.ServerID(found.Node)
	if err := consensus.Await(ctx, l.quorum.Raft.RemoveServer(id, 0, a.config.Timing.ApplyTimeout)); err != nil {
		return fmt.Errorf("take %s out of the quorum: %w", found.Node, err)
	}

	if err := a.acceptEverywhere(ctx, found.Node, found.New); err != nil {
		return err
	}

	if err := a.admitVoter(ctx, l, found.Node); err != nil {
		return err
	}

	a.config.Logger.Info("a voter has a new store", zap.String("node", found.Node), zap.String("forgotten", found.Old), zap.String("who", request.GetWho()))

	return nil
}

// admitVoter has the node vote.
func (a *Authority) admitVoter(ctx context.Context, l *leadership, name string) error {
	address, err := a.parts().ServerAddr(raft.ServerID(name))
	if err != nil {
		return err
	}

	if err := consensus.Await(ctx, l.quorum.Raft.AddVoter(raft.ServerID(name), address, 0, a.config.Timing.ApplyTimeout)); err != nil {
		return fmt.Errorf("take %s into the quorum: %w", name, err)
	}

	return nil
}

// acceptEverywhere has all others that ever voted know the node by this store only, or by
// none if it is empty.
func (a *Authority) acceptEverywhere(ctx context.Context, node, store string) error {
	for _, m := range a.voters() {
		if m.Name == node || a.rosterEntry(m.Name) == "" {
			continue
		}

		if err := a.acceptAt(ctx, m.Name, node, store); err != nil {
			return fmt.Errorf("have %s write down which store of %s counts: %w", m.Name, node, err)
		}
	}

	return nil
}

func (a *Authority) acceptAt(ctx context.Context, at, node, store string) error {
	if at == a.config.Self {
		return a.accept(node, store)
	}

	voter, err := a.peers.call(at)
	if err != nil {
		return err
	}

	_, err = voter.AcceptStore(ctx, &antlerv1.AcceptStoreRequest{Node: node, Incarnation: store})

	return err
}

// accept notes the only valid store of another voter, or that it has none.
func (a *Authority) accept(node, incarnation string) error {
	if node == "" || node == a.config.Self {
		return fmt.Errorf("accept store %q of %q: not on %s", incarnation, node, a.config.Self)
	}

	a.writing.Lock()
	defer a.writing.Unlock()

	a.mu.Lock()
	id := a.identity
	a.mu.Unlock()

	if id.Roster == nil {
		return fmt.Errorf("accept the new store of %s: %s has not taken part itself", node, a.config.Self)
	}

	id.Roster = maps.Clone(id.Roster)
	id.Roster[node] = incarnation

	if incarnation == "" {
		delete(id.Roster, node)
	}

	if err := id.save(a.config.Dir); err != nil {
		return fmt.Errorf("accept the new store of %s: %w", node, err)
	}

	a.update(func() { a.identity = id })

	return nil
}

func (a *Authority) rosterEntry(node string) string {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.identity.Roster[node]
}
