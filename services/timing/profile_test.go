package timing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEveryAcceptedProfileIsValid(t *testing.T) {
	for n := 1; n <= MaxMultiplier; n++ {
		scaled, err := Default().Scaled(n)
		require.NoError(t, err)
		require.NoError(t, scaled.ForSharedLog().Validate())

		for _, name := range ProfileNames() {
			require.NoError(t, scaled.ForSharedLog().CheckProfile(name))

			for _, table := range []Timing{scaled, scaled.ForSharedLog()} {
				with := table.WithProfile(name)
				violation := check(append(with.leaseRules(), with.safetyRules()...))

				require.Equal(t, table.CheckProfile(name) == nil, violation == nil, "%s, multiplier %d: %v", name, n, violation)
				require.LessOrEqual(t, with.GrantWait, table.LongestGrantWait())
			}
		}
	}
}

// Nodes of different releases, and with different multipliers, derive these times from the recorded name.
func TestProfileTimesNeverChange(t *testing.T) {
	const ms = time.Millisecond

	for name, want := range map[string][2]time.Duration{
		"fast": {600 * ms, 750 * ms}, "standard": {2800 * ms, 3900 * ms}, "slow": {8400 * ms, 11700 * ms},
	} {
		for _, table := range []Timing{Default(), Default().multiplied(MaxMultiplier)} {
			with := table.WithProfile(name)
			require.Equal(t, want, [2]time.Duration{with.LeaseTTL, with.GrantWait}, name)
		}
	}
}

func TestTableIsUnchangedWithoutProfile(t *testing.T) {
	table := Default().multiplied(2)

	require.Equal(t, table, table.WithProfile(""))
	require.Equal(t, Default(), Default().WithProfile(ProfileStandard))
}

func TestInitialProfile(t *testing.T) {
	require.Empty(t, Default().InitialProfile())
	require.Equal(t, ProfileFast, Default().ForSharedLog().InitialProfile())
	require.Equal(t, ProfileSlow, Default().multiplied(3).ForSharedLog().InitialProfile())
}

func TestCheckProfileExplains(t *testing.T) {
	require.ErrorContains(t, Default().CheckProfile("quick"), "use fast, standard, slow or none")
	require.ErrorContains(t, Default().CheckProfile(ProfileFast), "DRBD needs 1.5s")
}
