package authority

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

func TestReleasedIdentityLoads(t *testing.T) {
	want := identity{
		Incarnation: "STOREOFN1", ClusterID: "cluster-1", Node: "n1", Run: 1772366400,
		Roster: map[string]string{"n1": "STOREOFN1", "n2": "STOREOFN2", "n3": "STOREOFN3"},
	}

	dir := t.TempDir()
	require.NoError(t, want.save(dir))
	compat.EqualFile(t, "identity.json", filepath.Join(dir, "identity.json"))

	got, err := readIdentity(compat.Path(""))
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// /run/antler/serving/lease and /run/antler/guard hold an expiry in nanoseconds of CLOCK_BOOTTIME. The released file
// has one of about 100 years.
func TestReleasedLeaseFileLoads(t *testing.T) {
	const year = 365 * 24 * time.Hour

	left, known, err := LeaseFile(compat.Path("lease")).Load()
	require.NoError(t, err)
	require.True(t, known)
	require.InDelta(t, 100, float64(left)/float64(year), 5)

	path := filepath.Join(t.TempDir(), "lease")
	require.NoError(t, LeaseFile(path).Save(time.Second))

	written, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Regexp(t, `^\d{20}\n$`, string(written))
}
