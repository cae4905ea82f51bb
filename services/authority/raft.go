package authority

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"go.uber.org/zap"

	"antler/services/authority/consensus"
	"antler/services/authority/lease"
)

// startRun allocates this run's number in a voter's identity file. On a non-voter it archives any old store instead.
func (a *Authority) startRun() (identity, error) {
	if !a.self.Voter {
		return identity{}, a.archiveStore()
	}

	if err := os.MkdirAll(a.config.Dir, 0o700); err != nil {
		return identity{}, fmt.Errorf("create the Raft store directory: %w", err)
	}

	id, err := loadIdentity(a.config.Dir, a.config.ClusterID, a.config.Self, a.startedAt)
	if err != nil {
		return identity{}, err
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	a.identity.Run, a.sequence = id.Run, lease.NewSequence(id.Run)

	return id, nil
}

// archiveStore moves away the store of a node that is no longer a voter. See voters.go.
func (a *Authority) archiveStore() error {
	archive := a.config.Dir + ".left"

	_, err := os.Lstat(filepath.Join(a.config.Dir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the node never voted
	}

	if err == nil {
		err = os.RemoveAll(archive)
	}

	if err == nil {
		err = os.Rename(a.config.Dir, archive)
	}

	if err != nil {
		return fmt.Errorf("archive the Raft store of this former voter: %w", err)
	}

	a.config.Logger.Info("this node is no longer a voter; archived its Raft store", zap.String("to", archive))

	return nil
}

// openStore opens a voter's store. From then on, Hello reports the store's identity.
func (a *Authority) openStore(ctx context.Context, id identity) (s consensus.Store, err error) {
	a.mu.Lock()
	if a.identity.Incarnation == id.Incarnation {
		id = a.identity // the roster may have changed since the store was last opened
	}
	a.mu.Unlock()

	// A node that has never joined Raft has nothing to preserve. Remove any log left by a first attempt that a power
	// cut interrupted.
	fresh := id.Roster == nil

	switch {
	case !fresh && id.SharedLog != (a.config.Engine != nil):
		err = errors.New("open the Raft store: it belongs to the other replication engine: restore metadata.replication in this node's configuration")
	case a.config.Engine != nil:
		s, err = a.config.Engine.OpenStore(ctx, id.Incarnation, fresh)
	default:
		s, err = a.openOwnStore(fresh)
	}

	if err != nil {
		return s, err
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	if a.identity.Incarnation != id.Incarnation {
		a.identity = id
	}

	a.storeUnusable = a.storeUnusable && !fresh

	return s, nil
}

func (a *Authority) openOwnStore(fresh bool) (consensus.Store, error) {
	if fresh {
		if err := os.RemoveAll(filepath.Join(a.config.Dir, consensus.LogFile)); err != nil {
			return consensus.Store{}, fmt.Errorf("remove the incomplete Raft log: %w", err)
		}
	}

	return consensus.OpenStore(a.config.Dir, consensus.NewLogger(a.config.Logger))
}

// runVoter joins the quorum and runs Raft. It returns why it has stopped: ctx is done, or the store is unusable.
func (a *Authority) runVoter(ctx context.Context, id identity, listener *consensus.SharedListener) error {
	s, err := a.openStore(ctx, id)
	if err != nil {
		return err
	}

	if err := a.verifyMembership(ctx, s); err != nil {
		return errors.Join(err, s.Close())
	}

	config := a.raftConfig()
	config.Listener = listener.Session()

	raftNode, err := config.Start(s)
	if err != nil {
		return errors.Join(err, config.Listener.Close(), s.Close())
	}

	a.update(func() {
		a.raftNode, a.voteError, a.storeUnusable = raftNode, nil, false
		a.adoptStateLocked(raftNode.FSM.Read())
	})

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	var wg sync.WaitGroup

	wg.Go(func() { a.campaignLoop(ctx, raftNode) })
	wg.Go(func() { a.alignReplicasLoop(ctx) })
	wg.Go(func() { stop(a.watchStore(ctx, raftNode, s)) })

	a.watchLeadership(ctx, raftNode)
	raftNode.StopDialing() // a campaign could otherwise block on a connection
	wg.Wait()

	a.update(func() { a.raftNode = nil })

	if err := raftNode.Shutdown(); err != nil {
		a.config.Logger.Warn("stop Raft", zap.Error(err))
	}

	return context.Cause(ctx)
}

// watchStore serves the store's requests until it fails or ctx is done.
func (a *Authority) watchStore(ctx context.Context, raftNode *consensus.Node, s consensus.Store) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.SnapshotWanted:
			// Raft logs a failure. The call blocks while another snapshot is being taken, until Raft stops.
			go raftNode.Raft.Snapshot()
		case err := <-s.Failed:
			// Report it now: with a hung disk, the shutdown does not finish.
			a.disableVoting(err)

			return err
		}
	}
}

func (a *Authority) raftConfig() consensus.Config {
	return consensus.Config{
		Self: a.self.raftPeer(), Members: raftPeers(a.config.Members), Voters: raftPeers(a.voters()),
		Dir: a.config.Dir, Timing: a.config.Timing,
		ServerTLS: a.config.ServerTLS, ClientTLS: a.config.ClientTLS, Dial: a.config.Dial,
		Logger: a.config.Logger, OnChange: a.onApply,
	}
}

func (a *Authority) voters() []Member {
	return slices.DeleteFunc(slices.Clone(a.config.Members), func(m Member) bool { return !m.Voter })
}

// otherVoters returns the configured voters except this node.
func (a *Authority) otherVoters() []Member {
	return slices.DeleteFunc(a.voters(), func(m Member) bool { return m.Name == a.config.Self })
}
