//go:build vm

package image

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/layout"
	"antler/qemu-tests/lab"
	"antler/services/platform/appliance/bootconfig"
)

// stateOffset is the offset of the state partition on the disk. See image/disk.go.
const stateOffset = rootOffset + 2*384<<20

// TestStateOfACard simulates a card that wears out: it rejects writes, then its file system is damaged, and finally
// destroyed. The node is then reset by a file that any laptop can write to the card.
func TestStateOfACard(t *testing.T) {
	report(t, "a card that rejects writes is reported, a damaged one is repaired, and a node that lost its state is reset by a file on the card")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c, m := newNode(ctx, t, "")

	// The node's secrets are on the boot partition only until its first boot.
	written, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)

	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err)

	_, err = m.Console().Run(ctx, "echo lab > /sys/fs/ext4/vda4/trigger_fs_error")
	require.NoError(t, err)
	require.NoError(t, c.AwaitProblem(ctx, "STATE_FAILED", m.Name))
	c.PowerCut(m)

	// Overwrite the second block, which holds the group descriptors. ext4 keeps backups of it.
	overwrite(t, m, stateOffset+4096, 4096)
	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err, "the node must have kept its configuration and secrets")
	c.PowerCut(m)

	overwrite(t, m, stateOffset, 64<<20)

	mark := m.Console().Len()
	require.NoError(t, m.PowerOn())
	_, err = m.Console().Wait(ctx, mark, func(line string) bool {
		return strings.Contains(line, "("+layout.State+")")
	})
	require.NoError(t, err)
	awaitOnCard(ctx, t, m, func(status string) bool { return strings.Contains(status, layout.ResetFile) })

	require.NoError(t, m.WriteBoot(ctx, layout.ResetFile, ""))
	require.NoError(t, m.WriteBoot(ctx, bootconfig.File, written))
	require.NoError(t, c.PowerOn(ctx, m))
	// The node must not format a replica from another installation.
	require.NoError(t, c.AwaitProblem(ctx, "REPLICA_FAILED", m.Name))
	c.PowerCut(m)

	_, err = m.ReadBoot(ctx, layout.ResetFile)
	require.Error(t, err, "the reset file must be removed after use")
	awaitOnCard(ctx, t, m, configApplied)
}

// overwrite fills a part of the machine's disk with garbage.
func overwrite(t *testing.T, m *lab.Machine, at, size int64) {
	t.Helper()

	disk, err := os.OpenFile(m.Dir+"/system.img", os.O_RDWR, 0)
	require.NoError(t, err)

	defer disk.Close()

	_, err = disk.WriteAt(bytes.Repeat([]byte{0xa5}, int(size)), at)
	require.NoError(t, err)
}

// awaitOnCard waits until the status file on the card satisfies the condition, and then cuts the power. The node
// writes the file only once it has determined its state.
func awaitOnCard(ctx context.Context, t *testing.T, m *lab.Machine, condition func(status string) bool) {
	t.Helper()

	for {
		status, err := m.ReadBoot(ctx, bootconfig.StatusFile)
		if err == nil && condition(status) {
			m.PowerCut()

			return
		}

		select {
		case <-ctx.Done():
			t.Fatalf("%s does not have the expected content: %v: %s", bootconfig.StatusFile, err, status)
		case <-time.After(time.Second):
		}
	}
}
