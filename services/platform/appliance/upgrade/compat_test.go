package upgrade

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

func TestReleasedUpgradeRecordLoads(t *testing.T) {
	want := Record{Slot: "b", Outcome: "slot b was committed"}

	path := filepath.Join(t.TempDir(), "upgrade.json")
	require.NoError(t, want.Write(path))
	compat.EqualFile(t, "upgrade.json", path)

	got, err := ReadRecord(compat.Path("upgrade.json"))
	require.NoError(t, err)
	require.Equal(t, &want, got)
}

func TestReleasedUpgradePathsAreUnchanged(t *testing.T) {
	paths := HostPaths("/run/antler", "/var/lib/antler")
	require.Equal(t, "/var/lib/antler/upgrade.json", paths.Record)
	require.Equal(t, "/run/antler/trial-missing", paths.Unmet)
	require.Equal(t, "/run/antler/slot-b", NewHostBootDevice("/run/antler").Device("b"))
}
