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
func (a *Authority) openStore(id identity) (consensus.Store, error) {
	// A node that has never joined Raft has nothing to preserve. Remove any log left by a first attempt that a power
	// cut interrupted.
	if id.Roster == nil {
		if err := os.RemoveAll(filepath.Join(a.config.Dir, consensus.LogFile)); err != nil {
			return consensus.Store{}, fmt.Errorf("remove the incomplete Raft log: %w", err)
		}
	}

	s, err := consensus.OpenStore(a.config.Dir, consensus.NewLogger(a.config.Logger))
	if err != nil {
		return consensus.Store{}, err
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	a.identity = id

	return s, nil
}

// disableVoting keeps this node out of Raft. Everything else keeps running.
func (a *Authority) disableVoting(err error) {
	a.config.Logger.Error("this node does not vote", zap.Error(err))

	if closeErr := a.config.Listener.Close(); closeErr != nil {
		a.config.Logger.Info("close the Raft listener", zap.Error(closeErr))
	}

	a.update(func() { a.voteError = err })
}

// runVoter joins the quorum and runs Raft until ctx is done.
func (a *Authority) runVoter(ctx context.Context, id identity) error {
	s, err := a.openStore(id)
	if err != nil {
		a.disableVoting(err)

		return nil
	}

	if err := a.verifyMembership(ctx, s); err != nil {
		if ctx.Err() == nil {
			a.disableVoting(err)

			return s.Close()
		}

		return errors.Join(a.config.Listener.Close(), s.Close())
	}

	raftNode, err := a.raftConfig().Start(s)
	if err != nil {
		a.disableVoting(err)

		return s.Close()
	}

	a.update(func() {
		a.raftNode = raftNode
		a.adoptStateLocked(raftNode.FSM.Read())
	})

	var wg sync.WaitGroup

	wg.Go(func() { a.campaignLoop(ctx, raftNode) })
	a.watchLeadership(ctx, raftNode)
	raftNode.StopDialing() // a campaign could otherwise block on a connection
	wg.Wait()

	a.update(func() { a.raftNode = nil })

	return raftNode.Shutdown()
}

func (a *Authority) raftConfig() consensus.Config {
	return consensus.Config{
		Self: a.self.raftPeer(), Members: raftPeers(a.config.Members), Voters: raftPeers(a.voters()),
		Dir: a.config.Dir, Timing: a.config.Timing,
		Listener: a.config.Listener, ServerTLS: a.config.ServerTLS, ClientTLS: a.config.ClientTLS, Dial: a.config.Dial,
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
