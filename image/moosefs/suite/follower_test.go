//go:build packages

package suite

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
	"antler/services/mfs/follower"
)

// In mode 0 a child process writes the changelog. It is forked long before the promotion, in another directory.
func TestPromotedBackgroundWriterUsesDataDirectory(t *testing.T) {
	f := newFollowed(t, "CHANGELOG_SAVE_MODE=0")
	f.session.conn.Close()
	f.master.Stop()
	_, err := f.standby.TakeOver()
	require.NoError(t, err)

	newRawSession(t, f.Cluster, "test", 0).mkdir("afterwards")
	testcluster.Await(t, "the change in the data directory", func() bool {
		log, _ := os.ReadFile(filepath.Join(f.Data, "changelog.0.mfs"))
		return strings.Contains(string(log), "afterwards")
	})
	require.NoFileExists(t, filepath.Join(f.standby.Keeper.Dir, "changelog.0.mfs"))
	f.standby.Stop()
}

func TestStandbyIsInertUntilStarted(t *testing.T) {
	f := newFollowed(t)
	f.crash()
	run, err := follower.LastRun(f.Data)
	require.NoError(t, err)
	require.Equal(t, f.standby.Keeper.Status().Run, run)

	_, err = f.standby.Promote()
	require.NoError(t, err)
	_, err = f.Client().Info(t.Context())
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", f.standby.PID()))
	require.NoError(t, err)
	require.Equal(t, "mfsfollower\n", string(name))

	// The standby may hold nothing that keeps the replica from being unmounted.
	links, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", f.standby.PID()))
	require.NoError(t, err)
	for _, link := range append(links, fmt.Sprintf("/proc/%d/cwd", f.standby.PID())) {
		target, _ := os.Readlink(link)
		require.NotContains(t, target, f.Data)
	}
	f.standby.Stop()
}

func TestStartWithoutPromotionIsCold(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*followed){
		"never promoted": func(*followed) {},
		"the feeder is gone after the promotion": func(f *followed) {
			_, err := f.standby.Promote()
			require.NoError(f, err)
			f.standby.Keeper.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowed(t)
			f.crash()
			before(f)
			f.standby.Trigger()
			require.EqualValues(t, 21, f.AwaitMaster().Directories)
			require.NotContains(t, f.standby.Output(), promotedMessage)
		})
	}
}

func TestFollowerIsReplaced(t *testing.T) {
	f := newFollowed(t)
	first := f.standby.Keeper.Status()
	replaced := func(why string, done func(follower.Status) bool) {
		testcluster.Await(t, "a new follower "+why, func() bool { return done(f.standby.Keeper.Status()) })
		f.standby.AwaitFollower()
	}

	f.standby.Keeper.Pause()
	f.standby.Keeper.Timing.ReplaceDelay = time.Millisecond
	f.standby.Follow()
	f.save()
	replaced("after a save", func(s follower.Status) bool { return s.Base >= first.Version })

	f.mkdirs("later")
	f.kill(f.master)
	f.master.Start()
	replaced("after a restart", func(s follower.Status) bool { return s.Run != "" && s.Run != first.Run })

	f.kill(f.master)
	_, err := f.standby.TakeOver()
	require.NoError(t, err)
	require.EqualValues(t, 21, f.AwaitMaster().Directories)
}

// A master can run from files that do not give a follower its start. It is then asked to save.
func TestFollowerRequestsNewImage(t *testing.T) {
	t.Parallel()
	rename := func(f *followed, from, to string) {
		require.NoError(f, os.Rename(filepath.Join(f.Data, from), filepath.Join(f.Data, to)))
	}
	for name, damage := range map[string]func(*followed){
		"a changelog that the master does not offer": func(f *followed) { rename(f, "changelog.0.mfs", "changelog.2.mfs") },
		"no last image": func(f *followed) { rename(f, "metadata.mfs.back", "metadata.mfs.back.1") },
		"a damaged last image": func(f *followed) {
			rename(f, "metadata.mfs.back", "metadata.mfs.back.1")
			f.write("metadata.mfs.back", strings.Repeat("garbage", 1<<20))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowed(t)
			f.standby.Keeper.Close()
			f.kill(f.master)
			damage(f)
			f.master.Start()
			version := f.AwaitMaster().MetaVersion
			f.standby.Follow()
			require.GreaterOrEqual(t, f.standby.AwaitFollower().Base, version)
		})
	}
}

func TestStockMasterHasNoFollower(t *testing.T) {
	t.Parallel()
	c := testcluster.New(t)
	master, standby := c.Master(testcluster.Options{Build: testcluster.Stock}), c.Standby(testcluster.Options{})
	newRawSession(t, c, "test", 0).mkdir("one")
	standby.Follow()
	testcluster.Await(t, "the refusal", func() bool { return strings.Contains(standby.Keeper.Status().Error, "does not support") })

	master.Kill()
	_, err := standby.TakeOver()
	require.ErrorContains(t, err, "there is no follower")
	require.EqualValues(t, 2, c.AwaitMaster().Directories)
}
