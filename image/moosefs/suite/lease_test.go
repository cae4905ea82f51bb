//go:build packages

package suite

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/image/moosefs/testcluster"
)

// renewLease writes the lease files as antlerd does.
func renewLease(t *testing.T, path string, epoch int64, left time.Duration) {
	t.Helper()

	var now unix.Timespec

	require.NoError(t, unix.ClockGettime(unix.CLOCK_BOOTTIME, &now))

	write := func(path string, n int64) {
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
		require.NoError(t, err)

		_, err = fmt.Fprintf(file, "%020d\n", n)
		require.NoError(t, err)
		require.NoError(t, file.Close())
	}

	write(path+".epoch", epoch)
	write(path, now.Nano()+int64(left))
}

func TestLeaseExpiryPausesMaster(t *testing.T) {
	t.Parallel()

	lease := filepath.Join(t.TempDir(), "lease")
	renewLease(t, lease, 7, time.Hour)

	c := startWriteCluster(t, testcluster.New(t), true, "ANTLER_LEASE="+lease)
	writtenChunk(c)

	// A request that is sent after the expiry gets no reply, whether or not it changes anything.
	renewLease(t, lease, 7, 0)

	done := c.writer.Begin("mkdir during; " + writeAt("new", 3))
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)

	defer cancel()

	_, err := c.Client().Info(ctx)
	require.Error(t, err)
	c.master.AwaitOutput("pausing")
	require.Zero(t, c.writer.Seen(packetMkdir+1))

	renewLease(t, lease, 7, time.Hour)
	done()
	require.Equal(t, "oldnew", c.other.Run("test -d during; cat f"))
	require.True(t, c.master.Running())
	require.Equal(t, 1, strings.Count(c.master.Output(), "resuming"))
}

// Another node may have served between the two epochs. The check does not depend on the save mode.
func TestLeaseOfLaterEpochEndsMaster(t *testing.T) {
	t.Parallel()

	lease := filepath.Join(t.TempDir(), "lease")
	renewLease(t, lease, 7, time.Hour)

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{Env: []string{"ANTLER_LEASE=" + lease}, Config: []string{"CHANGELOG_SAVE_MODE=0"}})
	c.AwaitMaster()

	renewLease(t, lease, 7, 0)
	master.AwaitOutput("pausing")
	renewLease(t, lease, 9, time.Hour)
	require.Equal(t, 1, master.Wait().ExitCode())
	require.NotContains(t, master.Output(), "resuming")
}

func TestLeaseFileMustExist(t *testing.T) {
	t.Parallel()

	master := testcluster.New(t).Master(testcluster.Options{Env: []string{"ANTLER_LEASE=" + filepath.Join(t.TempDir(), "lease")}})
	require.Equal(t, 1, master.Wait().ExitCode())
	require.Contains(t, master.Output(), "ANTLER_LEASE")
}
