package metadata_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

func (m *fakeNode) awaitCount(t *testing.T, want string) {
	t.Helper()

	require.Eventually(t, func() bool {
		content, _ := os.ReadFile(m.countPath)

		return string(content) == want
	}, 5*time.Second, time.Millisecond)
}

// The master itself holds writes, so the gate opens although too few chunkservers are connected.
func TestAdmissionTellsMasterTheChunkserverCount(t *testing.T) {
	m := formattedNode()
	spec := resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2}
	serve(t, m, spec)
	m.awaitCount(t, "2\n")

	// A chunkserver's node is declared dead during the wait.
	spec.Chunkservers = 1
	m.setSpec(t, spec)
	m.awaitCount(t, "1\n")
	require.Equal(t, []string{"prepare", "drop requests", "allow"}, m.only("prepare", "drop requests", "allow"), "the gate is opened once")
}

func TestAdmissionRemovesCountThatCannotBeReplaced(t *testing.T) {
	m := formattedNode()
	m.countPath = filepath.Join(t.TempDir(), "chunkservers")
	require.NoError(t, os.WriteFile(m.countPath, []byte("1\n"), 0o600))
	require.NoError(t, os.Mkdir(m.countPath+".new", 0o700))

	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	require.True(t, m.called("allow"))
	require.NoFileExists(t, m.countPath)
}

func TestAdmissionRetriesFailedGate(t *testing.T) {
	m := formattedNode()
	m.gateErr = errors.New("no nftables")
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return len(m.only("allow")) > 2 }, 5*time.Second, time.Millisecond)
	require.False(t, m.called("metadata.clients-admitted"))

	m.set(func() { m.gateErr = nil })
	require.Eventually(t, func() bool { return m.called("metadata.clients-admitted") }, 5*time.Second, time.Millisecond)
}
