package replication

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/services/replication/drbd"
)

// emittedKinds replays a recording of package drbd, and returns the kinds of the events that it causes.
func emittedKinds(t *testing.T, name string) []string {
	t.Helper()

	text, err := os.ReadFile(filepath.Join("drbd", "testdata", name+".events"))
	require.NoError(t, err)

	var (
		kinds []string
		read  strings.Builder
	)

	before := drbd.State{Known: true}

	for line := range strings.Lines(string(text)) {
		read.WriteString(line)

		after := drbd.ParseEvents(read.String())
		if !after.Known {
			continue
		}

		for _, c := range changes(before, after) {
			kinds = append(kinds, string(c.kind))
		}

		before = after
	}

	return kinds
}

func TestChangesPromoteAndDown(t *testing.T) {
	assert.Equal(t, []string{
		"replication.connected", "replication.promoted", "replication.demoted", "replication.disconnected", "replication.io-error",
	}, emittedKinds(t, "promote-and-down")[:5])
}

func TestChangesResync(t *testing.T) {
	kinds := emittedKinds(t, "boot-and-resync")

	assert.Contains(t, kinds, "replication.resync-started")
	assert.NotContains(t, kinds, "replication.split-brain", "before-resync-target is not a split brain")
}

func TestChangesDRBD9PeerLost(t *testing.T) {
	assert.Equal(t, []string{
		"replication.connected", "replication.promoted",
		"replication.suspended", "replication.disconnected", "replication.resumed",
		"replication.connected", "replication.resync-started", "replication.resync-finished",
	}, emittedKinds(t, "drbd9/peer-lost"))
}
