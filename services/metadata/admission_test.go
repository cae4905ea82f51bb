package metadata_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/timing"
)

// With one chunkserver connected, writes would be acknowledged with a single copy.
func TestAdmissionWaitsForChunkservers(t *testing.T) {
	m := formattedNode()
	m.chunkservers = 1
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.awaitPass(t)
	require.Equal(t, []string{"prepare", "drop requests"}, m.only("prepare", "drop requests", "allow"))

	m.set(func() { m.chunkservers = 2 })
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)
	m.awaitPass(t)
	require.Equal(t, []string{"drop requests", "allow"}, m.only("drop requests", "allow"), "the gate is opened once")

	// MooseFS itself handles a chunkserver that disconnects later.
	m.set(func() { m.chunkservers = 0 })
	m.awaitPass(t)
	require.Equal(t, []string{"drop requests", "allow"}, m.only("drop requests", "allow"))
}

// Until it has totaled the space, the master reports "no space" to every user but root.
func TestAdmissionWaitsForTotalSpaceInLossyMode(t *testing.T) {
	m := formattedNode()
	m.lossy, m.chunkservers = true, 2
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.awaitPass(t)
	require.False(t, m.called("allow"))

	m.set(func() { m.space = 1 << 30 })
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)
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

func TestAdmissionProceedsAfterChunkserverTimeout(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.awaitPass(t)
	require.False(t, m.called("allow"))

	m.set(func() { m.ahead += timing.Default().ChunkserverWait })
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)
}
