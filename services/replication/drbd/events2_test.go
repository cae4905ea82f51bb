package drbd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// recorded returns the lines of a recording, and the state after each line.
func recorded(t *testing.T, name string) ([]string, []State) {
	t.Helper()

	text, err := os.ReadFile("testdata/" + name + ".events")
	require.NoError(t, err)

	var (
		k      State
		states []State
	)

	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, line := range lines {
		e, ok := parseEvent(line)
		require.True(t, ok, line)

		k = k.apply(e)
		states = append(states, k)
	}

	return lines, states
}

func TestStateIsUnknownUntilListingEnds(t *testing.T) {
	_, states := recorded(t, "promote-and-down")

	assert.False(t, states[3].Known)
	assert.True(t, states[4].Known)
	assert.Equal(t, State{
		Known: true, Exists: true, Role: resources.RoleSecondary, Disk: DiskInconsistent, Connection: Connected, Connects: 1,
		PeerRole: resources.RoleSecondary, PeerDisk: DiskInconsistent, Replication: "Established",
	}, states[4])
}

func TestEventsPromoteAndDown(t *testing.T) {
	lines, states := recorded(t, "promote-and-down")

	assert.Equal(t, resources.RolePrimary, states[7].Role, lines[7])
	assert.Equal(t, StandAlone, states[len(states)-3].Connection)
	assert.Equal(t, State{Known: true}, states[len(states)-1], "a destroyed resource leaves no state")

}

func TestEventsForcedDown(t *testing.T) {
	_, states := recorded(t, "peer-killed-handler-refused-forced")
	suspended, last := states[14], states[len(states)-1]

	assert.Equal(t, resources.SuspendedFencing, suspended.Suspended)
	assert.Equal(t, "Connecting", suspended.Connection)
	assert.Empty(t, last.Suspended)
	assert.Equal(t, DiskDiskless, last.Disk)
	assert.Equal(t, resources.RolePrimary, last.Role)
	assert.Equal(t, 1, last.DiskFailures)
}

func TestEventsResync(t *testing.T) {
	_, states := recorded(t, "boot-and-resync")
	last := states[len(states)-1]

	assert.True(t, last.Resyncing())
	assert.Equal(t, DiskInconsistent, last.Disk)
	assert.Equal(t, resources.DiskUpToDate, last.PeerDisk)
	assert.False(t, last.SplitBrain, "before-resync-target is not a split brain")
}

func TestStatistics(t *testing.T) {
	text, err := os.ReadFile("testdata/statistics-connecting.events")
	require.NoError(t, err)

	k := ParseEvents(string(text))
	assert.Equal(t, uint64(262100), k.Size)
	assert.Equal(t, uint64(262100), k.OutOfSync)
	assert.InDelta(t, 100, k.SyncPercent(), 0, "no resync is running")

	k.Replication, k.OutOfSync = "SyncTarget", k.Size/4
	assert.InDelta(t, 75, k.SyncPercent(), 0.01)
}

func TestSplitBrainLastsUntilConnected(t *testing.T) {
	k := ParseEvents(`exists resource name:meta role:Secondary suspended:no
exists -
call helper name:meta peer-node-id:0 conn-name:peer helper:split-brain
destroy connection name:meta peer-node-id:0 conn-name:peer
`)
	assert.True(t, k.SplitBrain)
	assert.True(t, k.IsStandAlone())

	e, ok := parseEvent("change connection name:meta peer-node-id:0 conn-name:peer connection:Connected")
	require.True(t, ok)

	k = k.apply(e)
	assert.False(t, k.SplitBrain)

	// For a split brain that DRBD resolves by the operator's decision, it calls this helper after the Connected event.
	e, ok = parseEvent("call helper name:meta peer-node-id:0 conn-name:peer helper:initial-split-brain")
	require.True(t, ok)
	assert.False(t, k.apply(e).SplitBrain)
}

func TestUnrelatedLinesAreIgnored(t *testing.T) {
	before := State{Known: true, Exists: true, Role: resources.RolePrimary}

	e, ok := parseEvent("destroy resource name:other")
	require.True(t, ok)
	assert.Equal(t, before, before.apply(e))

	for _, line := range []string{"", "exists", "0: Failure: (127) Device minor not allocated", "change resource name"} {
		_, ok := parseEvent(line)
		assert.False(t, ok, line)
	}
}

// No line may crash the parser, or make a known state unknown.
func FuzzParseEvent(f *testing.F) {
	f.Add("change resource name:meta role:Primary")
	f.Add("exists -")
	f.Add("change device name:meta : :: disk:")

	f.Fuzz(func(t *testing.T, line string) {
		if e, ok := parseEvent(line); ok {
			k := State{Known: true}.apply(e)
			if !k.Known {
				t.Errorf("%q made the state unknown", line)
			}
		}
	})
}

// Each recording ends with the replicas in sync, and only the split brain has enough refusals to be taken for one.
func TestEventsDRBD9(t *testing.T) {
	for name, want := range map[string]struct {
		role     resources.ReplicaRole
		refusals int
	}{
		"peer-lost":        {resources.RolePrimary, 0},
		"takeover":         {resources.RolePrimary, 0},
		"peer-disk-failed": {resources.RolePrimary, 0},
		"aborted":          {resources.RoleSecondary, 1},
		"split-brain":      {resources.RoleSecondary, splitBrainRefusals},
	} {
		_, states := recorded(t, "drbd9/"+name)
		last, refusals := states[len(states)-1], 0

		for _, k := range states {
			refusals = max(refusals, k.Refusals)
		}

		assert.Equal(t, want.refusals, refusals, name)
		assert.Equal(t, want.role, last.Role, name)
		assert.True(t, last.BothUpToDate() && last.Replication == Established, name)
		assert.Empty(t, last.Suspended, name)
		assert.Zero(t, last.Refusals, name)
	}
}

func TestSuspendReasonIgnoresQuorumOnSecondary(t *testing.T) {
	assert.Empty(t, State{Role: resources.RoleSecondary, Suspended: resources.SuspendedQuorum}.SuspendReason())
	assert.Equal(t, "quorum", State{Role: resources.RolePrimary, Suspended: resources.SuspendedQuorum}.SuspendReason())
	assert.Equal(t, "no-data", State{Role: resources.RoleSecondary, Suspended: "no-data"}.SuspendReason())
}
