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

// countRun of a voter, in what it remembers of its store.
func (a *Authority) countRun() (identity, error) {
	if !a.self.Voter {
		return identity{}, a.setAside()
	}

	if err := os.MkdirAll(a.config.Dir, 0o700); err != nil {
		return identity{}, fmt.Errorf("make the directory of the Raft store: %w", err)
	}

	id, err := loadIdentity(a.config.Dir, a.config.ClusterID, a.config.Self, a.started)
	if err != nil {
		return identity{}, err
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	a.identity.Run, a.sequence = id.Run, lease.NewSequence(id.Run)

	return id, nil
}

// setAside what this node remembers from when it voted: see voters.go.
func (a *Authority) setAside() error {
	left := a.config.Dir + ".left"

	_, err := os.Lstat(filepath.Join(a.config.Dir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it never voted
	}

	if err == nil {
		err = os.RemoveAll(left)
	}

	if err == nil {
		err = os.Rename(a.config.Dir, left)
	}

	if err != nil {
		return fmt.Errorf("set aside the store with which this node voted: %w", err)
	}

	a.config.Logger.Info("this node doesn't vote any more: its store is set aside", zap.String("to", left))

	return nil
}

// openStore opens a voter's store, which from then on is known by its identity.
func (a *Authority) openStore(id identity) (consensus.Store, error) {
	// Before it has taken part there is nothing to remember. What a power cut
	// left of the first attempt is made again.
	if id.Roster == nil {
		if err := os.RemoveAll(filepath.Join(a.config.Dir, consensus.LogFile)); err != nil {
			return consensus.Store{}, fmt.Errorf("start with a new Raft log: %w", err)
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

// doNotVote keeps this node out of Raft. It goes on in everything else.
func (a *Authority) doNotVote(err error) {
	a.config.Logger.Error("this node does not vote", zap.Error(err))

	if closeErr := a.config.Listener.Close(); closeErr != nil {
		a.config.Logger.Info("close the Raft listener", zap.Error(closeErr))
	}

	a.update(func() { a.voteError = err })
}

// vote joins the quorum and takes its part until ctx ends.
func (a *Authority) vote(ctx context.Context, id identity) error {
	s, err := a.openStore(id)
	if err != nil {
		a.doNotVote(err)

		return nil
	}

	if err := a.introduce(ctx, s); err != nil {
		if ctx.Err() == nil {
			a.doNotVote(err)

			return s.Close()
		}

		return errors.Join(a.config.Listener.Close(), s.Close())
	}

	q, err := a.parts().Start(s)
	if err != nil {
		a.doNotVote(err)

		return s.Close()
	}

	a.update(func() {
		a.quorum = q
		a.learn(q.FSM.Read())
	})

	var wg sync.WaitGroup

	wg.Go(func() { a.standForever(ctx, q) })
	a.lead(ctx, q)
	q.StopDialing() // who stands would wait for a connection
	wg.Wait()

	a.update(func() { a.quorum = nil })

	return q.Shutdown()
}

func (a *Authority) parts() consensus.Config {
	return consensus.Config{
		Self: a.self.raftPeer(), Members: raftPeers(a.config.Members), Voters: raftPeers(a.voters()),
		Dir: a.config.Dir, Timing: a.config.Timing,
		Listener: a.config.Listener, ServerTLS: a.config.ServerTLS, ClientTLS: a.config.ClientTLS, Dial: a.config.Dial,
		Logger: a.config.Logger, OnChange: a.applied,
	}
}

func (a *Authority) voters() []Member {
	return slices.DeleteFunc(slices.Clone(a.config.Members), func(m Member) bool { return !m.Voter })
}

// otherVoters than this node.
func (a *Authority) otherVoters() []Member {
	return slices.DeleteFunc(a.voters(), func(m Member) bool { return m.Name == a.config.Self })
}
