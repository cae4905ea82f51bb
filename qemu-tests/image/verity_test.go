//go:build vm

package image

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

// rootOffset is the offset of the root partition on the disk. See image/disk.go.
const rootOffset = 129 << 20

// TestFlippedBit boots a node with one flipped bit in its root file system. The boot must fail, and succeed again
// after the bit is restored.
func TestFlippedBit(t *testing.T) {
	report(t, "dm-verity rejects a root file system with a flipped bit")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c, m := newNode(ctx, t, "")
	flip(t, m, rootOffset+100)
	require.NoError(t, m.PowerOn())

	_, err := m.Console().Wait(ctx, 0, func(line string) bool { return strings.Contains(line, "verity") && strings.Contains(line, "corrupted") })
	require.NoError(t, err, "the kernel must report the corruption")

	_, err = m.Console().Wait(ctx, 0, func(line string) bool { return strings.Contains(line, "Kernel panic") })
	require.NoError(t, err, "the kernel must panic")
	m.PowerCut()

	flip(t, m, rootOffset+100)
	require.NoError(t, c.PowerOn(ctx, m))

	m.PowerCut()
	requireNoKey(t, m)
}

// flip changes the lowest bit of one byte of the machine's disk.
func flip(t *testing.T, m *lab.Machine, at int64) {
	t.Helper()

	disk, err := os.OpenFile(m.Dir+"/system.img", os.O_RDWR, 0)
	require.NoError(t, err)

	defer disk.Close()

	b := make([]byte, 1)
	_, err = disk.ReadAt(b, at)
	require.NoError(t, err)

	b[0] ^= 1
	_, err = disk.WriteAt(b, at)
	require.NoError(t, err)
}
