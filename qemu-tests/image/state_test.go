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

// stateAt is where the state partition begins on the disk, see image/disk.go.
const stateAt = rootAt + 2*384<<20

// TestStateOfACard is what becomes of a card that wears out: it takes no more writes, its
// file system is damaged, and then is gone. After that the node begins anew by a file that any
// laptop can write.
func TestStateOfACard(t *testing.T) {
	report(t, "a card that takes no more writes is told of, a damaged one repaired, and a node whose state is gone begins anew by a file on the card")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c, m := newNode(ctx, t, "")

	// The node's secrets are on the card only until its first start.
	written, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)

	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err)

	_, err = m.Console().Run(ctx, "echo lab > /sys/fs/ext4/vda4/trigger_fs_error")
	require.NoError(t, err)
	require.NoError(t, c.AwaitProblem(ctx, "STATE_FAILED", m.Name))
	c.PowerCut(m)

	// The second block, which says where everything is. There are copies of it.
	overwrite(t, m, stateAt+4096, 4096)
	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err, "it has its configuration and its secrets")
	c.PowerCut(m)

	overwrite(t, m, stateAt, 64<<20)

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
	// Nobody formats what another installation made.
	require.NoError(t, c.AwaitProblem(ctx, "REPLICA_FAILED", m.Name))
	c.PowerCut(m)

	_, err = m.ReadBoot(ctx, layout.ResetFile)
	require.Error(t, err, "it is asked for once")
	awaitOnCard(ctx, t, m, configApplied)
}

// overwrite a part of the machine's disk with what is no file system.
func overwrite(t *testing.T, m *lab.Machine, at, size int64) {
	t.Helper()

	disk, err := os.OpenFile(m.Dir+"/system.img", os.O_RDWR, 0)
	require.NoError(t, err)

	defer disk.Close()

	_, err = disk.WriteAt(bytes.Repeat([]byte{0xa5}, int(size)), at)
	require.NoError(t, err)
}

// awaitOnCard waits until the card's status satisfies the condition, and pulls the plug: it is written when the
// node has found out.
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
