package authority_test

import (
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/constants"
	"antler/services/authority"
)

func TestLeaseFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lease")
	store := authority.LeaseFile(path)

	_, known, err := store.Load()
	require.NoError(t, err)
	require.False(t, known, "nothing was saved since the boot")

	require.NoError(t, store.Save(time.Hour))

	left, known, err := store.Load()
	require.NoError(t, err)
	require.True(t, known)
	require.LessOrEqual(t, left, time.Hour)
	require.Greater(t, left, 59*time.Minute)

	for _, expired := range []time.Duration{0, -time.Second, math.MinInt64} {
		require.NoError(t, store.Save(expired))

		left, known, err = store.Load()
		require.NoError(t, err)
		require.True(t, known)
		require.Zero(t, left, "the lease has expired")
	}
}

// A corrupt file must not extend a lease.
// mfsmaster maps both files, so each must be overwritten in place with 20 digits.
func TestLeaseFileHasEpoch(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lease")
	store := authority.LeaseFile(path)

	require.NoError(t, store.SaveLease(9, time.Time{}))

	left, known, err := store.Load()
	require.NoError(t, err)
	require.True(t, known)
	require.Zero(t, left)

	mapped, err := os.Open(path + ".epoch")
	require.NoError(t, err)

	defer mapped.Close()

	require.NoError(t, store.SaveLease(10, time.Now().Add(time.Hour)))

	epoch, err := io.ReadAll(mapped)
	require.NoError(t, err)
	require.Equal(t, "00000000000000000010\n", string(epoch))

	left, _, err = store.Load()
	require.NoError(t, err)
	require.Greater(t, left, 50*time.Minute)
	require.LessOrEqual(t, left, time.Hour)
}

func TestCorruptLeaseFileCountsAsExpired(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lease")

	for _, content := range []string{"", "99999999999999999", "soon\n", "99999999999999999999999999\n"} {
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))

		left, known, err := authority.LeaseFile(path).Load()
		require.NoError(t, err)
		require.True(t, known)
		require.Zero(t, left, "%q", content)
	}
}

// After antlerd was killed, the next run lets mfsmaster serve until the previous run's lease expires. It must not be
// longer, because the leader waits no longer.
func TestRestartInheritsLease(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	config := c.nodes["n1"].config
	config.Listener = nil
	config.Members[0].Voter, config.Members[1].Voter = false, false

	now := time.Now()
	config.Now = func() time.Time { return now }

	for name, tc := range map[string]struct {
		saved *time.Duration
		lasts time.Duration
	}{
		"no saved lease":     {nil, config.Timing.LeaseTTL},
		"a lease is left":    {new(config.Timing.LeaseTTL / 4), config.Timing.LeaseTTL / 4},
		"a hold is left":     {new(3 * config.Timing.LeaseTTL), 3 * config.Timing.LeaseTTL},
		"expired":            {new(time.Duration), 0},
		"beyond the maximum": {new(time.Hour), config.Timing.LeaseTTL + constants.MaxHold},
	} {
		config.LeaseStore = fixedLeaseStore{tc.saved}

		a, err := authority.New(config)
		require.NoError(t, err)

		s, _ := a.Status()
		require.Equal(t, tc.lasts > 0, s.Starting, name)
		require.Equal(t, tc.lasts > 0, s.MayRun(), name)
		require.Equal(t, tc.lasts > 0, !a.MayRunUntil().IsZero(), name)

		started := now
		now = started.Add(tc.lasts)

		s, _ = a.Status()
		require.False(t, s.Starting, name)

		if tc.lasts > 0 {
			now = started.Add(tc.lasts - 1)
			s, _ = a.Status()
			require.True(t, s.Starting, name)
		}

		now = started
	}
}

type fixedLeaseStore struct{ left *time.Duration }

func (fixedLeaseStore) SaveLease(uint64, time.Time) error { return nil }

func (r fixedLeaseStore) Load() (time.Duration, bool, error) {
	if r.left == nil {
		return 0, false, nil
	}

	return *r.left, true, nil
}
