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
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
)

// A voter that has lost its store may have made promises that it no longer knows of: a vote, or an acknowledgement
// that let an entry commit. So it rejoins as a new voter, in these idempotent steps:
//
//  1. The other voters commit its removal. That needs a majority of the others, which no majority that relies on the
//     old promises can bypass.
//  2. Every other voter replaces the old store with the new one in its roster (AcceptStore). The old disk may
//     reappear, but from then on any voter that it queries at startup refuses it (awaitStoreConfirmation).
//  3. The quorum commits its addition as a voter. Like every new voter, it starts with a log that has only the voters
//     of its configuration file.

// Replacement describes a voter that has returned without its store.
type Replacement struct {
	Node string
	// Old is the store in the cluster's roster, and New is the store that the node has now. They are equal if an
	// earlier attempt completed step 2. New is empty if the node's store is unusable; it then gets a new one first.
	Old, New string
}

// Replacement checks whether the node has lost its store. If the store cannot be replaced, the error is a Rejection
// with the reason.
func (a *Authority) Replacement(ctx context.Context, node string) (Replacement, error) {
	return a.requestReplace(ctx, &antlerv1.ReplaceStoreRequest{Node: node})
}

// ReplaceStore restores the node's vote with its new store. forget names the old store, which is retired permanently.
// who and why go into the audit trail.
func (a *Authority) ReplaceStore(ctx context.Context, node, forget, who, why string) error {
	if forget == "" {
		return fsm.Reject(fsm.ErrCannotReplace, "replace %s: the ID of the store to forget is required", node)
	}

	_, err := a.requestReplace(ctx, &antlerv1.ReplaceStoreRequest{Node: node, Forget: forget, Who: who, Why: why})

	return err
}

// requestReplace sends the request to the leader.
func (a *Authority) requestReplace(ctx context.Context, request *antlerv1.ReplaceStoreRequest) (Replacement, error) {
	answer, err := callLeader(ctx, a, func(ctx context.Context, to string) (*antlerv1.ReplaceStoreResponse, error) {
		if to == a.config.Self {
			return a.serveReplace(ctx, request)
		}

		leader, err := a.peers.call(to)
		if err != nil {
			return nil, err
		}

		return leader.ReplaceStore(ctx, request)
	})
	if err != nil {
		return Replacement{}, fmt.Errorf("replace the store of %s: %w", request.GetNode(), err)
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

// serveReplace checks whether the store can be replaced, and replaces it if the request names the store to forget.
func (a *Authority) serveReplace(ctx context.Context, request *antlerv1.ReplaceStoreRequest) (*antlerv1.ReplaceStoreResponse, error) {
	l, leader := a.leadership()
	if l == nil {
		return &antlerv1.ReplaceStoreResponse{NotLeader: true, Leader: leader}, nil
	}

	found, err := a.checkReplaceable(ctx, l, request.GetNode())
	if err == nil && request.GetForget() != "" {
		err = a.replaceStore(ctx, l, found, request)
	}

	answer := &antlerv1.ReplaceStoreResponse{OldStore: found.Old, NewStore: found.New}

	if rejection := (*fsm.Rejection)(nil); errors.As(err, &rejection) {
		answer.Refused = rejection.Detail

		return answer, nil
	}

	return answer, err
}

// helloPatiently is hello for an operator's request, which often follows a start of the node. It waits for a reconnect,
// and retries once, because only a call reveals that a connection from before a power cut is dead.
func (a *Authority) helloPatiently(ctx context.Context, m Member) (*antlerv1.HelloResponse, error) {
	answer, err := a.hello(ctx, m, grpc.WaitForReady(true))
	if status.Code(err) == codes.Unavailable {
		return a.hello(ctx, m, grpc.WaitForReady(true))
	}

	return answer, err
}

// replaceHardwareAdvice describes the steps that must precede a replacement.
const replaceHardwareAdvice = "to replace the machine, power it off permanently, and start the new one with the same configuration file, a blank disk for its replica, and the old chunk disks"

// checkReplaceable returns the old and the new store, and an error if the replacement is not possible.
func (a *Authority) checkReplaceable(ctx context.Context, l *leadership, node string) (Replacement, error) {
	found := Replacement{Node: node, Old: a.rosterEntry(node)}
	voters := a.voters()

	i := slices.IndexFunc(voters, func(m Member) bool { return m.Name == node })
	if i < 0 {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it is not a voter, so it has no Raft store: just start it", node)
	}

	if found.Old == "" {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it has not voted yet, so it has lost nothing: see \"antlerctl voters\"", node)
	}

	if node == a.config.Self {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it is the Raft leader, so it has lost nothing: %s", node, replaceHardwareAdvice)
	}

	answer, err := a.helloPatiently(ctx, voters[i])
	if err != nil {
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it is unreachable (%v): start it with the configuration of the node that it replaces", node, err)
	}

	found.New = answer.GetIncarnation()

	switch {
	case answer.GetUnusable() != "":
		found.New = ""
	case found.New == "":
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: its store is not open: retry, or upgrade the node if the store is unusable", node)
	case found.New == found.Old && l.isVoter(node):
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: it votes with the store that the cluster knows, so it has lost nothing: %s", node, replaceHardwareAdvice)
	case answer.GetTakenPart() && found.New != found.Old:
		return found, fsm.Reject(fsm.ErrCannotReplace, "replace %s: its store %s has voted before and was retired: stop antlerd there, move %s away, start antlerd", node, found.New, a.config.Dir)
	}

	return found, a.checkOtherVoters(ctx, l, node)
}

// isVoter reports whether the node is a voter in Raft's configuration.
func (l *leadership) isVoter(node string) bool {
	return slices.ContainsFunc(l.raftNode.Raft.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
		return string(s.ID) == node && s.Suffrage == raft.Voter
	})
}

// checkOtherVoters fails if another voter is unavailable. Each must record the new store, and a majority of them must
// keep running while the node is out of the quorum.
func (a *Authority) checkOtherVoters(ctx context.Context, l *leadership, node string) error {
	if err := l.confirmLeadership(ctx, "", 0); err != nil {
		return fmt.Errorf("%w: bring back a majority of the voters", err) // or the leadership has moved
	}

	for _, m := range a.voters() {
		if m.Name == node || m.Name == a.config.Self || a.rosterEntry(m.Name) == "" {
			continue
		}

		answer, err := a.helloPatiently(ctx, m)
		if err == nil && !answer.GetTakenPart() {
			err = errors.New("it does not vote")
		}

		if err != nil {
			return fsm.Reject(fsm.ErrCannotReplace, "replace %s: %s is required but unavailable (%v): every other voter must forget the old store", node, m.Name, err)
		}
	}

	return nil
}

// replaceStore performs the steps described at the top of this file.
func (a *Authority) replaceStore(ctx context.Context, l *leadership, found Replacement, request *antlerv1.ReplaceStoreRequest) error {
	// Once the roster has the new store, the old ID is no longer known, so a retry cannot be checked against it.
	if request.GetForget() != found.Old && found.Old != found.New {
		return fsm.Reject(fsm.ErrCannotReplace, "replace %s: its old store is %s, not %s: check the store ID and retry", found.Node, found.Old, request.GetForget())
	}

	audited := l.apply(ctx, fsm.Command{
		Kind: fsm.KindReplaceStore, Node: found.Node, Who: request.GetWho(), Why: request.GetWhy(), At: a.config.Now().Unix(),
	})
	if audited.Err != nil {
		return audited.Err
	}

	if found.New == "" {
		var err error

		if found.New, err = a.resetStoreOn(ctx, found.Node); err != nil {
			return fsm.Reject(fsm.ErrCannotReplace, "replace %s: %v", found.Node, err)
		}
	}

	id := raft.ServerID(found.Node)
	if err := consensus.Await(ctx, l.raftNode.Raft.RemoveServer(id, 0, a.config.Timing.ApplyTimeout)); err != nil {
		return fmt.Errorf("remove %s from the quorum: %w", found.Node, err)
	}

	if err := a.updateRosters(ctx, found.Node, found.New); err != nil {
		return err
	}

	if err := a.addVoter(ctx, l, found.Node); err != nil {
		return err
	}

	a.config.Logger.Info("replaced a voter's store", zap.String("node", found.Node), zap.String("forgotten", found.Old), zap.String("who", request.GetWho()))

	return nil
}

// addVoter adds the node to Raft's configuration as a voter.
func (a *Authority) addVoter(ctx context.Context, l *leadership, name string) error {
	address, err := a.raftConfig().ServerAddr(raft.ServerID(name))
	if err != nil {
		return err
	}

	if err := consensus.Await(ctx, l.raftNode.Raft.AddVoter(raft.ServerID(name), address, 0, a.config.Timing.ApplyTimeout)); err != nil {
		return fmt.Errorf("add %s to the quorum: %w", name, err)
	}

	return nil
}

// updateRosters makes store the node's only valid store in the roster of every other voter that has ever voted. An
// empty store removes the node's entry.
func (a *Authority) updateRosters(ctx context.Context, node, store string) error {
	for _, m := range a.voters() {
		if m.Name == node || a.rosterEntry(m.Name) == "" {
			continue
		}

		if err := a.updateRosterOn(ctx, m.Name, node, store); err != nil {
			return fmt.Errorf("update the roster on %s with the store of %s: %w", m.Name, node, err)
		}
	}

	return nil
}

func (a *Authority) updateRosterOn(ctx context.Context, at, node, store string) error {
	if at == a.config.Self {
		return a.acceptStore(node, store)
	}

	voter, err := a.peers.call(at)
	if err != nil {
		return err
	}

	_, err = voter.AcceptStore(ctx, &antlerv1.AcceptStoreRequest{Node: node, Incarnation: store})

	return err
}

// acceptStore saves the only valid store of another voter in the roster. An empty incarnation removes the entry.
func (a *Authority) acceptStore(node, incarnation string) error {
	if node == "" || node == a.config.Self {
		return fmt.Errorf("accept store %q of %q: the node must be a voter other than %s", incarnation, node, a.config.Self)
	}

	a.identityMu.Lock()
	defer a.identityMu.Unlock()

	a.mu.Lock()
	id := a.identity
	a.mu.Unlock()

	if id.Roster == nil {
		return fmt.Errorf("accept the new store of %s: %s has not joined the quorum yet", node, a.config.Self)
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
