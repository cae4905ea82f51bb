//go:build vm

package image

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
	"antler/services/platform/appliance/bootconfig"
)

// TestK3sStartsAfterMooseFSIsMounted boots an image with a stand-in for k3s, and reads the stand-in's output from the
// system log. It reads the log again after a clean restart, which empties the journal.
func TestK3sStartsAfterMooseFSIsMounted(t *testing.T) {
	report(t, "k3s starts with the settings in antler.yaml after MooseFS is mounted, and its log survives a restart")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c := newNodes(ctx, t, "build/next/k3s", lab.Options{Nodes: 1})
	m := c.Machines[0]

	written, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)

	const name = "\n    name: n1\n"
	require.Equal(t, 1, strings.Count(written, name))
	require.NoError(t, m.WriteBoot(ctx, bootconfig.File,
		strings.Replace(written, name, name+"    k3s: {role: server, token: a-long-word-of-your-own}\n", 1)))

	require.NoError(t, c.PowerOn(ctx, m))

	log := awaitLog(ctx, t, c, "stand-in: the mount is FUSE")
	require.Contains(t, log, "stand-in: started as server\n")
	require.Contains(t, log, "stand-in: setting node-name: n1\n")
	require.Contains(t, log, "stand-in: setting node-ip: 10.77.0.11\n")
	require.Contains(t, log, "stand-in: setting token: a-long-word-of-your-own\n")
	require.Contains(t, log, "stand-in: the mount is FUSE: true, error: <nil>\n")
	require.NotContains(t, log, "stand-in: received SIGTERM\n")

	requireK3sReadyAndMooseFSProtected(ctx, t, c)

	cleared, err := m.ReadBoot(ctx, bootconfig.File)
	require.NoError(t, err)
	require.NotContains(t, cleared, "a-long-word-of-your-own", "the token must be removed from the boot partition")

	_, err = m.Console().Run(ctx, "(sleep 1; systemctl poweroff) >/dev/null 2>&1 &")
	require.NoError(t, err)
	require.NoError(t, m.AwaitOff(ctx))
	c.PowerCut(m)
	require.NoError(t, c.PowerOn(ctx, m))

	log = awaitLog(ctx, t, c, "stand-in: received SIGTERM")
	require.Equal(t, 1, strings.Count(log, "stand-in: received SIGTERM\n"), "want one stop, from before the restart")
}

// awaitLog waits until the system log contains the text, and returns the log.
func awaitLog(ctx context.Context, t *testing.T, c *lab.Cluster, text string) string {
	t.Helper()

	for {
		logs := exec.CommandContext(ctx, "build/bin/antlerctl", "logs", "system", "-n", "n1")
		logs.Dir, logs.Env = root, append(os.Environ(), "ANTLERCONFIG="+c.ConfigFile("admin"))

		output, err := logs.Output()
		if err == nil && strings.Contains(string(output), text) {
			return string(output)
		}

		select {
		case <-ctx.Done():
			t.Fatalf("%q is not in the system log: %v\n%s", text, err, output)
		case <-time.After(time.Second):
		}
	}
}
