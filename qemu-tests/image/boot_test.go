//go:build vm

package image

import (
	"bytes"
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
	"antler/services/platform/appliance/bootconfig"
)

// timeout aborts a test that hangs. It is not a performance target.
const timeout = 10 * time.Minute

// newNode returns one machine whose disk was written by `antlerctl flash`.
func newNode(ctx context.Context, t *testing.T, loader string) (*lab.Cluster, *lab.Machine) {
	t.Helper()

	c := newNodes(ctx, t, "build/image", lab.Options{Nodes: 1, Loader: loader})

	return c, c.Machines[0]
}

// newNodes returns machines whose disks were written by `antlerctl flash`, with the image in the directory from.
func newNodes(ctx context.Context, t *testing.T, from string, options lab.Options) *lab.Cluster {
	t.Helper()

	image, err := lab.OpenImage(root + from)
	require.NoError(t, err)

	options.Dir, options.Image, options.Agent, options.Progress = root+"build/lab/image", image, root+"build/lab/agent", os.Stdout
	options.Antlerctl, options.Seed = root+"build/bin/antlerctl", 1

	c, err := lab.New(ctx, options)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.ConsoleTails())
		}
	})

	return c
}

// TestFlashedCard flashes a card, boots it with three invalid configurations that it must report, and then boots it
// repeatedly with the valid one. The machine has one network port, which the node must detect because the
// configuration does not name it.
func TestFlashedCard(t *testing.T) {
	figures := report(t, "a node reports three invalid configurations, becomes active with a valid one, and keeps its secrets across a power cut")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c := newNodes(ctx, t, "build/image", lab.Options{Nodes: 1, OnePort: true})
	m := c.Machines[0]

	right, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)
	require.Contains(t, right, "PRIVATE KEY", "the card must contain the configuration it was flashed with")

	for name, wrong := range map[string]struct{ from, to, want string }{
		"an unknown key":        {"version: 1", "version: 1\ncolour: red", "colour"},
		"an out-of-range value": {"copies: 1", "copies: 12", "cluster.storage.copies"},
		"an invalid device":     {"device: /dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_replica", "device: photos", "node.replica.device"},
	} {
		require.Contains(t, right, wrong.from)
		require.NoError(t, m.WriteBoot(ctx, bootconfig.File, strings.Replace(right, wrong.from, wrong.to, 1)))

		mark := m.Console().Len()
		require.NoError(t, m.PowerOn())

		// The console names the key after the status file has been written.
		_, err = m.Console().Wait(ctx, mark, func(line string) bool { return strings.Contains(line, wrong.want) })
		require.NoError(t, err, "%s: the console must report the error", name)
		m.PowerCut()

		status, err := m.ReadBoot(ctx, bootconfig.StatusFile)
		require.NoError(t, err)
		require.Contains(t, status, wrong.want, name)
		c.Logf("the node rejected %s and reported it on the card", name)
	}

	require.NoError(t, m.WriteBoot(ctx, bootconfig.File, right))
	begin := time.Now()
	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err)

	figures["first_boot_to_serving_s"] = seconds(begin)

	before := recordWrites(ctx, t, m, figures, "first_boot", nil)

	time.Sleep(time.Minute)
	recordWrites(ctx, t, m, figures, "next_minute", before)

	requireGrown(ctx, t, m)

	c.PowerCut(m)
	requireCleared(ctx, t, m)

	begin = time.Now()
	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err, "the node must have kept its secrets")

	figures["boot_to_serving_s"] = seconds(begin)

	requireNoShell(ctx, t, c, m)
}

// requireNoShell disables the debug shell in the card's configuration, and fails if the shell still responds.
func requireNoShell(ctx context.Context, t *testing.T, c *lab.Cluster, m *lab.Machine) {
	t.Helper()
	c.PowerCut(m)

	text, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)
	require.Contains(t, text, "consoleShell: true")
	require.NoError(t, m.WriteBoot(ctx, bootconfig.File, strings.Replace(text, "consoleShell: true", "consoleShell: false", 1)))

	require.NoError(t, m.PowerOn())
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err, "the node must become active without the shell")

	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()

	_, err = m.Console().Run(ctx, "true")
	require.ErrorIs(t, err, context.DeadlineExceeded, "the console must not respond")
}

// requireGrown fails unless the state partition has grown to fill the card.
func requireGrown(ctx context.Context, t *testing.T, m *lab.Machine) {
	t.Helper()

	// The size is in KiB. The image's partition has 64 MiB, and the card has 3 GiB.
	_, err := m.Console().Run(ctx, `test "$(df -k /var | awk 'NR==2 {print $2}')" -gt 1500000`)
	require.NoError(t, err)
}

// requireCleared fails if the boot partition still holds a secret.
func requireCleared(ctx context.Context, t *testing.T, m *lab.Machine) {
	t.Helper()

	text, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)
	require.NotContains(t, text, "PRIVATE KEY")
	require.Contains(t, text, "key: \""+bootconfig.SecretPlaceholder+"\"")

	status, err := m.ReadBoot(ctx, bootconfig.StatusFile)
	require.NoError(t, err)
	require.True(t, configApplied(status), status)
}

// configApplied reports whether the status file on the card names the node and its cluster, which it does only once
// the configuration has been applied.
func configApplied(status string) bool {
	return regexp.MustCompile(`\bn1\b`).MatchString(status) && regexp.MustCompile(`\blab\b`).MatchString(status)
}

// requireNoKey fails if the private key is anywhere on the boot partition, for example in a deleted file. This holds
// only for a card as it was flashed: an editor on a laptop leaves copies that the node cannot find.
func requireNoKey(t *testing.T, m *lab.Machine) {
	t.Helper()

	disk, err := os.Open(m.Dir + "/system.img")
	require.NoError(t, err)

	defer disk.Close()

	boot := make([]byte, rootOffset)
	_, err = disk.ReadAt(boot, 0)
	require.NoError(t, err)
	require.True(t, !bytes.Contains(boot, []byte("PRIVATE KEY")), "the private key is still on the boot partition")
}
