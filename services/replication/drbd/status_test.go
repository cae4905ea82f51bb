package drbd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

func readStatus(t *testing.T, name string) string {
	t.Helper()

	text, err := os.ReadFile("testdata/drbd9/" + name + ".json")
	require.NoError(t, err)

	return string(text)
}

func TestParseStatus(t *testing.T) {
	for name, want := range map[string]State{
		"healthy": {
			Known: true, Exists: true, Role: resources.RolePrimary, Disk: resources.DiskUpToDate, Size: 262100,
			Connection: Connected, PeerRole: resources.RoleSecondary, PeerDisk: resources.DiskUpToDate, Replication: "Established",
		},
		"peer-lost": {
			Known: true, Exists: true, Role: resources.RolePrimary, Disk: resources.DiskUpToDate, Size: 262100, Suspended: resources.SuspendedQuorum,
			Connection: "Connecting", PeerRole: "Unknown", PeerDisk: "DUnknown", Replication: "Off",
		},
		"resync": {
			Known: true, Exists: true, Role: resources.RolePrimary, Disk: resources.DiskUpToDate, Size: 262100,
			Connection: Connected, PeerRole: resources.RoleSecondary, PeerDisk: DiskInconsistent, Replication: "SyncSource",
		},
	} {
		got, err := parseStatus(readStatus(t, name))
		require.NoError(t, err, name)
		assert.Equal(t, want, got, name)
	}

	got, err := parseStatus(strings.Replace(readStatus(t, "resync"), `"out-of-sync": 0`, `"out-of-sync": 131050`, 1))
	require.NoError(t, err)
	assert.InDelta(t, 50.0, got.SyncPercent(), 0.1)
}

func TestParseStatusRejectsUnexpectedOutput(t *testing.T) {
	_, err := parseStatus("meta role:Primary")
	require.ErrorContains(t, err, "parse drbdsetup status")

	_, err = parseStatus(`[{"name": "meta", "connections": [{}, {}]}]`)
	require.ErrorContains(t, err, "2 peers: antlerd did not configure it")

	_, err = parseStatus(`[{"name": "meta", "devices": [{}, {}]}]`)
	require.ErrorContains(t, err, "2 volumes")

	got, err := parseStatus(`[{"name": "other", "role": "Primary"}]`)
	require.NoError(t, err)
	assert.False(t, got.Exists)
}

func TestParseStatusJoinsSuspendReasons(t *testing.T) {
	got, err := parseStatus(`[{"name": "meta", "suspended-user": true, "suspended-quorum": true}]`)
	require.NoError(t, err)
	assert.Equal(t, "user,quorum", got.Suspended)
	assert.False(t, resources.WaitsForFencing(got.Suspended), "an operator has suspended I/O too")
}
