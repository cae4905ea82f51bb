package authority_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority"
	"antler/services/authority/fsm"
)

// A voter that has lost its store gets its vote back on the operator's request. Its old store is never accepted again.
func TestReplaceLostStore(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.await("n3", "is formed", func(s resources.AuthorityStatusSpec) bool { return s.Formatted })
	c.nodes["n3"].stop()

	dir := c.nodes["n3"].config.Dir
	old := readFiles(t, dir)
	require.NoError(t, os.RemoveAll(dir))

	// It does not vote on its own, and no other node's store can be replaced.
	c.start(up, "n3")
	s := c.await("n3", "reports that it does not vote", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" })
	require.Contains(t, s.Error, `"antlerctl node replace"`)
	require.False(t, s.Voting)

	_, err := c.nodes["n1"].Replacement(c.ctx(), "n2")
	require.ErrorIs(t, err, fsm.ErrCannotReplace)
	require.ErrorContains(t, err, "so it has lost nothing: to replace the machine, power it off permanently")

	// The leader may have found n3 unreachable, and reconnects shortly.
	var found authority.Replacement

	require.Eventually(t, func() bool {
		found, err = c.nodes["n2"].Replacement(c.ctx(), "n3")

		return err == nil
	}, 10*time.Second, 10*time.Millisecond, "n3 can be replaced")
	require.NotEqual(t, found.Old, found.New)

	err = c.nodes["n2"].ReplaceStore(c.ctx(), "n3", found.New, "ann", "new disk")
	require.ErrorIs(t, err, fsm.ErrCannotReplace, "the request must name the old store")
	require.ErrorIs(t, c.nodes["n2"].ReplaceStore(c.ctx(), "n3", found.Old, "", ""), fsm.ErrCannotReplace, "no author and reason")

	require.NoError(t, c.nodes["n2"].ReplaceStore(c.ctx(), "n3", found.Old, "ann", "new disk"))
	s = c.await("n3", "votes", func(s resources.AuthorityStatusSpec) bool {
		return s.Voting && s.HaveQuorum && s.Error == "" && len(s.Audit) > 0
	})
	require.Equal(t, "ann", s.Audit[len(s.Audit)-1].Who)

	// Its vote counts: n1 and n3 form a quorum.
	c.nodes["n2"].stop()
	require.NoError(t, c.nodes["n1"].Outdate(c.ctx(), "n2"))
	c.nodes["n3"].stop()

	// The old disk reappears. The first voter that is queried refuses it.
	kept := readFiles(t, dir)

	restore(t, dir, old)
	c.start(up, "n3")
	s = c.await("n3", "reports that it does not vote", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" })
	require.Contains(t, s.Error, "was retired in favor of store")
	require.False(t, s.Voting)
	c.nodes["n3"].stop()

	restore(t, dir, kept)
	c.start(up, "n3")
	c.await("n3", "votes", func(s resources.AuthorityStatusSpec) bool { return s.Voting && s.HaveQuorum })
}

// Nothing is changed while an unreachable voter could still accept the old store.
func TestReplaceNeedsEveryOtherVoter(t *testing.T) {
	t.Parallel()

	c := newClusterOf(t, "n1", "n2", "n3", "n5", "n6")
	c.start(blank, "n1", "n2", "n3", "n5", "n6")

	for name := range c.nodes {
		c.await(name, "has consent, and votes", func(s resources.AuthorityStatusSpec) bool {
			return s.Phase == resources.AuthorityPhaseForming && s.Voting
		})
	}

	c.nodes["n3"].stop()
	require.NoError(t, os.RemoveAll(c.nodes["n3"].config.Dir))
	c.start(up, "n3")
	c.nodes["n5"].stop()

	c.await("n3", "reports that it does not vote", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" && !s.Voting })

	c.await("n1", "has another leader", func(s resources.AuthorityStatusSpec) bool {
		return s.HaveQuorum && s.Leader != "n3" && s.Leader != "n5"
	})

	_, err := c.nodes["n1"].Replacement(c.ctx(), "n3")
	require.ErrorIs(t, err, fsm.ErrCannotReplace)
	require.ErrorContains(t, err, "n5 is required but unavailable")
}

func TestReplaceDamagedStore(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.await("n3", "is formed", func(s resources.AuthorityStatusSpec) bool { return s.Formatted })
	c.nodes["n3"].stop()

	dir := c.nodes["n3"].config.Dir
	require.NoError(t, os.WriteFile(dir+"/raft.db", []byte("no log at all"), 0o600))
	c.start(up, "n3")
	c.await("n3", "reports that it does not vote", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" })

	var found authority.Replacement

	require.EventuallyWithT(t, func(t *assert.CollectT) {
		var err error

		found, err = c.nodes["n2"].Replacement(c.ctx(), "n3")
		require.NoError(t, err)
	}, 10*time.Second, 10*time.Millisecond)
	require.Empty(t, found.New)
	require.NoDirExists(t, dir+".replaced", "the plan changes nothing")

	require.NoError(t, c.nodes["n2"].ReplaceStore(c.ctx(), "n3", found.Old, "ann", "damaged card"))
	c.await("n3", "votes", votes)
	require.FileExists(t, dir+".replaced/raft.db")

	// Its vote counts: n1 and n3 form a quorum.
	c.nodes["n2"].stop()
	require.NoError(t, c.nodes["n1"].Outdate(c.ctx(), "n2"))
}

func TestVoterResumesWhenItsStoreIsBack(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.await("n3", "is formed", func(s resources.AuthorityStatusSpec) bool { return s.Formatted })
	c.nodes["n3"].stop()

	dir := c.nodes["n3"].config.Dir
	require.NoError(t, os.Rename(dir+"/raft.db", dir+"/good"))
	require.NoError(t, os.WriteFile(dir+"/raft.db", []byte("no log at all"), 0o600))
	c.start(up, "n3")
	c.await("n3", "reports that it does not vote", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" })

	require.NoError(t, os.Rename(dir+"/good", dir+"/raft.db"))
	c.await("n3", "votes", func(s resources.AuthorityStatusSpec) bool { return votes(s) && s.Error == "" })
}
