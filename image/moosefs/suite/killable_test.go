//go:build packages

package suite

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
)

// TestKilledWhileMasterIsSilent kills processes whose requests the mount has sent to a stopped master. Those that must
// keep waiting are killed first, so the mount has examined them by the time that the others exit.
func TestKilledWhileMasterIsSilent(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{})
	// With these caches, the first request of touch is its change.
	caches := []string{"mfsattrcacheto=600", "mfsdirentrycacheto=600"}
	stock := c.Mount(testcluster.Options{Build: testcluster.Stock, Config: caches})
	mount := c.Mount(testcluster.Options{Config: caches})
	mount.Run("mkdir a b c && stat . a b c")

	touch, err := exec.LookPath("touch")
	require.NoError(t, err)

	antlerd := filepath.Join(t.TempDir(), "antlerd")
	require.NoError(t, os.Symlink(touch, antlerd))

	master.Signal(syscall.SIGSTOP)

	onStock := startBlocked(t, "stat", "-f", stock.Dir)
	writer := startBlocked(t, touch, "-c", mount.Dir+"/a")
	alive := startBlocked(t, antlerd, "-c", mount.Dir+"/b")
	daemon := startBlocked(t, antlerd, "-c", "-d", "@1000", mount.Dir+"/c")
	reader := startBlocked(t, "stat", "-f", mount.Dir)

	// The kernel withdraws a request that is still queued. A mount answers for this file itself, after the earlier
	// requests have left the queue.
	for _, dir := range []string{stock.Dir, mount.Dir} {
		_, err := os.ReadFile(dir + "/.masterinfo")
		require.NoError(t, err)
	}

	for _, cmd := range []*exec.Cmd{onStock, writer, daemon, reader} {
		require.NoError(t, cmd.Process.Kill())
	}

	exited := func(cmd *exec.Cmd) bool { return procContains(cmd, "status", "State:\tZ") }

	testcluster.Await(t, "antlerd and the reader to exit", func() bool { return exited(daemon) && exited(reader) })
	require.False(t, exited(onStock), "a reader on the stock mount")
	require.False(t, exited(writer), "an application whose change can still take effect")

	master.Signal(syscall.SIGCONT)

	require.NoError(t, alive.Wait())
	testcluster.Await(t, "the abandoned change", func() bool { return stock.Run("stat --cached=never -c %Y c") == "1000\n" })
	mount.Run("rmdir a b c")
}

// startBlocked starts a program, and returns once it waits for a FUSE reply.
func startBlocked(t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()

	cmd := exec.CommandContext(t.Context(), program, args...)
	require.NoError(t, cmd.Start())
	testcluster.Await(t, cmd.String()+" to block", func() bool { return procContains(cmd, "wchan", "request_wait_answer") })

	return cmd
}

func procContains(cmd *exec.Cmd, file, text string) bool {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", cmd.Process.Pid, file))

	return err == nil && strings.Contains(string(content), text)
}
