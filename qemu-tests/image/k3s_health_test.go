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
)

// requireK3sReadyAndMooseFSProtected waits until antlerd finds the stand-in on n1 ready, and checks the OOM scores.
func requireK3sReadyAndMooseFSProtected(ctx context.Context, t *testing.T, c *lab.Cluster) {
	t.Helper()

	for {
		get := exec.CommandContext(ctx, "build/bin/antlerctl", "get", "k3s", "-n", "n1")
		get.Dir, get.Env = root, append(os.Environ(), "ANTLERCONFIG="+c.ConfigFile("admin"))

		out, err := get.Output()
		if err == nil && strings.Contains(string(out), "joined: true") && !strings.Contains(string(out), "unready") {
			break
		}

		select {
		case <-ctx.Done():
			t.Fatalf("k3s did not become ready: %v\n%s", err, out)
		case <-time.After(time.Second):
		}
	}

	scores, err := c.Machines[0].Console().Run(ctx, `for p in $(pidof mfsmount); do echo "score=$(cat /proc/$p/oom_score_adj)"; done`)
	require.NoError(t, err)
	require.Contains(t, scores, "score=-1000")
}
