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

// timeout ends a test that waits for what never comes; it judges no time.
const timeout = 10 * time.Minute

// newNode is one machine whose disk `antlerctl flash` wrote.
func newNode(ctx context.Context, t *testing.T, loader string) (*lab.Cluster, *lab.Machine) {
	t.Helper()

	c := newNodes(ctx, t, "build/image", lab.Options{Nodes: 1, Loader: loader})

	return c, c.Machines[0]
}

// newNodes are machines whose disks `antlerctl flash` wrote, with the image in a directory.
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

// TestFlashedCard is the life of a card: written, started with three wrong
// configurations that it tells about, started with the right one, and again. Its machine has
// one network port, which the configuration leaves to the node to find.
func TestFlashedCard(t *testing.T) {
	figures := report(t, "a card tells of three wrong configurations, serves with a right one, and keeps its secrets over a power cut")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c := newNodes(ctx, t, "build/image", lab.Options{Nodes: 1, OnePort: true})
	m := c.Machines[0]

	right, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)
	require.Contains(t, right, "PRIVATE KEY", "the card has the configuration it was flashed with")

	for name, wrong := range map[string]struct{ from, to, want string }{
		"a key that is not known":     {"version: 1", "version: 1\ncolour: red", "colour"},
		"a value that makes no sense": {"copies: 1", "copies: 12", "cluster.storage.copies"},
		"a device that is none":       {"device: /dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_replica", "device: photos", "node.replica.device"},
	} {
		require.Contains(t, right, wrong.from)
		require.NoError(t, m.WriteBoot(ctx, bootconfig.File, strings.Replace(right, wrong.from, wrong.to, 1)))

		mark := m.Console().Len()
		require.NoError(t, m.PowerOn())

		// The console names the key after the status file has been written.
		_, err = m.Console().Wait(ctx, mark, func(line string) bool { return strings.Contains(line, wrong.want) })
		require.NoError(t, err, "%s: the console says so", name)
		m.PowerCut()

		status, err := m.ReadBoot(ctx, bootconfig.StatusFile)
		require.NoError(t, err)
		require.Contains(t, status, wrong.want, name)
		c.Logf("refused %s, and the card says so", name)
	}

	require.NoError(t, m.WriteBoot(ctx, bootconfig.File, right))
	begin := time.Now()
	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err)

	figures["first_boot_to_serving_s"] = seconds(begin)

	before := written(ctx, t, m, figures, "first_boot", nil)

	time.Sleep(time.Minute)
	written(ctx, t, m, figures, "next_minute", before)

	requireGrown(ctx, t, m)

	c.PowerCut(m)
	requireCleared(ctx, t, m)

	begin = time.Now()
	require.NoError(t, c.PowerOn(ctx, m))
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err, "the node has its secrets")

	figures["boot_to_serving_s"] = seconds(begin)

	requireNoShell(ctx, t, c, m)
}

// requireNoShell edits the card, which asks for the debug shell, and fails if there is still one.
func requireNoShell(ctx context.Context, t *testing.T, c *lab.Cluster, m *lab.Machine) {
	t.Helper()
	c.PowerCut(m)

	text, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)
	require.Contains(t, text, "consoleShell: true")
	require.NoError(t, m.WriteBoot(ctx, bootconfig.File, strings.Replace(text, "consoleShell: true", "consoleShell: false", 1)))

	require.NoError(t, m.PowerOn())
	_, err = c.AwaitServing(ctx, "")
	require.NoError(t, err, "a node serves without the shell")

	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()

	_, err = m.Console().Run(ctx, "true")
	require.ErrorIs(t, err, context.DeadlineExceeded, "nobody answers at the console")
}

// requireGrown fails if the state partition does not have the room of the card.
func requireGrown(ctx context.Context, t *testing.T, m *lab.Machine) {
	t.Helper()

	// In KiB; the image's own has 64 MiB, the card 3 GiB.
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

// requireNoKey fails if the private key is anywhere on the boot partition, in a
// removed file for example. It holds for a card as it was flashed: an editor on a
// laptop leaves copies that the node can't know of.
func requireNoKey(t *testing.T, m *lab.Machine) {
	t.Helper()

	disk, err := os.Open(m.Dir + "/system.img")
	require.NoError(t, err)

	defer disk.Close()

	boot := make([]byte, rootAt)
	_, err = disk.ReadAt(boot, 0)
	require.NoError(t, err)
	require.True(t, !bytes.Contains(boot, []byte("PRIVATE KEY")), "the private key is still on the boot partition")
}
