package testcluster

import (
	"os"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/mfs/files"
	"antler/services/mfs/follower"
)

// Standby is a master that waits for its start, and the Keeper of its follower. It stands for a standby node.
type Standby struct {
	*Process
	Keeper *follower.Keeper

	cluster *Cluster
	start   *os.File
}

// Standby launches a standby master, without a follower yet. It has the cluster's address and, by default, its data
// directory, and uses neither before its start.
func (c *Cluster) Standby(options Options) *Standby {
	c.tb.Helper()
	// A test's own temporary directory can be too long for a socket address.
	dir, err := os.MkdirTemp("", "standby")
	require.NoError(c.tb, err)
	stdin, start, err := os.Pipe()
	require.NoError(c.tb, err)
	defer stdin.Close()

	options.Stdin, options.Env = stdin, append(slices.Clone(options.Env), follower.StandbyEnv(dir))
	timing := follower.Timing{Retry: 50 * time.Millisecond, MaxRetry: time.Second, Check: 100 * time.Millisecond, ReplaceDelay: time.Hour}
	s := &Standby{Process: c.Master(options), Keeper: &follower.Keeper{Dir: dir, Timing: timing}, cluster: c, start: start}
	c.tb.Cleanup(func() {
		s.Keeper.Close()
		start.Close()
	})
	return s
}

// Follow starts or resumes following the cluster's master.
func (s *Standby) Follow() {
	s.Keeper.Follow(s.tb.Context(), follower.Master{Clients: s.cluster.Addr(ClientPort), Metaloggers: s.cluster.Addr(MetaloggerPort)})
}

// AwaitFollower waits until the follower has every change that the master has made so far.
func (s *Standby) AwaitFollower() follower.Status {
	s.tb.Helper()
	var status follower.Status
	version := s.cluster.AwaitMaster().MetaVersion
	Await(s.tb, "the follower to catch up", func() bool {
		status = s.Keeper.Status()
		return status.Ready && status.Version >= version
	})
	return status
}

// AwaitUnlocked waits until the last process of a killed master has released the data directory.
func (c *Cluster) AwaitUnlocked() {
	c.tb.Helper()
	for deadline := time.Now().Add(Timeout); follower.CheckUnlocked(c.Data) != nil; time.Sleep(time.Millisecond) {
		require.True(c.tb, time.Now().Before(deadline), "the data directory stays locked")
	}
}

// TakeOver does what antlerd does: it waits for the previous master's exit, repairs the data directory, promotes the
// follower, and starts the standby. An error is the doubt because of which that start is a cold start.
func (s *Standby) TakeOver() (follower.Promotion, error) {
	s.tb.Helper()
	s.cluster.AwaitUnlocked()
	require.NoError(s.tb, files.FlushChangelog(s.Dir))
	require.NoError(s.tb, files.ReplayJournal(s.Dir))
	_, err := files.CutTornChange(s.Dir)
	require.NoError(s.tb, err)
	defer s.Trigger()
	return s.Promote()
}

// Promote promotes the follower against the data directory as it is.
func (s *Standby) Promote() (follower.Promotion, error) {
	s.tb.Helper()
	stored, err := files.ReadStored(s.Dir, false)
	require.NoError(s.tb, err)
	return s.Keeper.Promote(s.Dir, stored)
}

// Trigger starts the standby.
func (s *Standby) Trigger() {
	s.tb.Helper()
	_, err := s.start.WriteString("\n")
	require.NoError(s.tb, err)
}
