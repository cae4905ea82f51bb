package authority_test

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority"
)

// failingGuardStore is a GuardFile whose saves return the given error, if any.
type failingGuardStore struct {
	authority.GuardFile

	fails error
}

func (m failingGuardStore) Save(left time.Duration) error {
	return errors.Join(m.fails, m.GuardFile.Save(left))
}

// A guard binds a node that gets no more answers, and also the next run of antlerd. A node that was never answered has
// no guard.
func TestGuardSurvivesRestart(t *testing.T) {
	t.Parallel()

	c := newClusterOf(t, "n1", "n2", "n3", "n4")
	dir := t.TempDir()

	for name, n := range c.nodes {
		n.config.Boot = "boot of " + name
		n.config.GuardStore = failingGuardStore{GuardFile: authority.GuardFile{LeaseFile: authority.LeaseFile(filepath.Join(dir, name))}}
	}

	alone, err := authority.New(c.nodes["n4"].config)
	require.NoError(t, err)
	alone.OfferGuard(time.Minute)

	_, guarded := alone.GuardedUntil()
	require.False(t, guarded, "no leader has answered yet")

	c.formed()
	c.start(up, "n4")
	c.nodes["n4"].OfferGuard(time.Minute)
	c.await("n1", "the guard is recorded", func(s resources.AuthorityStatusSpec) bool {
		return s.Guards["n4"] == resources.Guard{Boot: "boot of n4", TTLMS: 60_000}
	})

	until, guarded := c.nodes["n4"].GuardedUntil()
	require.True(t, guarded)
	require.Greater(t, time.Until(until), 50*time.Second)

	c.nodes["n4"].stop()

	next, err := authority.New(c.nodes["n4"].config)
	require.NoError(t, err)

	kept, guarded := next.GuardedUntil()
	require.True(t, guarded, "even though the new run does not offer it")
	require.WithinDuration(t, until, kept, 10*time.Second)

	c.start(up, "n4")
	c.await("n1", "the guard is withdrawn", func(s resources.AuthorityStatusSpec) bool { return len(s.Guards) == 0 })
	c.await("n4", "the guard is no longer in force", func(resources.AuthorityStatusSpec) bool {
		_, guarded := c.nodes["n4"].GuardedUntil()

		return !guarded
	})
}

// A guard that the next run could not load is not offered.
func TestGuardIsNotOfferedIfSaveFails(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.nodes["n3"].config.Boot = "b"
	c.nodes["n3"].config.GuardStore = failingGuardStore{
		GuardFile: authority.GuardFile{LeaseFile: authority.LeaseFile(filepath.Join(t.TempDir(), "guard"))}, fails: errors.New("full"),
	}
	c.formed()
	c.nodes["n3"].OfferGuard(time.Minute)

	s := c.await("n3", "is answered", func(s resources.AuthorityStatusSpec) bool { return s.HaveQuorum && s.Formatted })
	require.Empty(t, s.Guards)

	_, guarded := c.nodes["n3"].GuardedUntil()
	require.False(t, guarded)
}
