//go:build packages

package suite

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/image/moosefs/testcluster"
)

// retryCase is an operation that is not idempotent. It runs in a directory with the entries of retrySetup.
type retryCase struct {
	// reply is the type of the master's reply.
	reply uint32
	run   func(t *testing.T, dir string) error
	// check is a script that succeeds if the operation ran once. repeated is the error of a second run, if it has one.
	check    string
	repeated error
}

const retrySetup = "mkdir dir; touch file; ln -s first link1; ln -s second link2"

var retryCases = map[string]retryCase{
	"create": {483, func(_ *testing.T, dir string) error {
		file, err := os.OpenFile(dir+"/new", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}

		return file.Close()
	}, "test -f new", unix.EEXIST},
	"mknod":   {417, func(_ *testing.T, dir string) error { return unix.Mkfifo(dir+"/new", 0o644) }, "test -p new", unix.EEXIST},
	"mkdir":   {419, func(_ *testing.T, dir string) error { return unix.Mkdir(dir+"/new", 0o755) }, "test -d new", unix.EEXIST},
	"symlink": {415, func(_ *testing.T, dir string) error { return unix.Symlink("file", dir+"/new") }, "test -L new", unix.EEXIST},
	"link":    {427, func(_ *testing.T, dir string) error { return unix.Link(dir+"/link1", dir+"/new") }, "test -L new", unix.EEXIST},
	"rename":  {425, func(_ *testing.T, dir string) error { return unix.Rename(dir+"/dir", dir+"/new") }, "test -d new", unix.ENOENT},
	"unlink":  {421, func(_ *testing.T, dir string) error { return unix.Unlink(dir + "/file") }, "test ! -e file", unix.ENOENT},
	"rmdir":   {423, func(_ *testing.T, dir string) error { return unix.Rmdir(dir + "/dir") }, "test ! -e dir", unix.ENOENT},
	"exchange": {425, func(_ *testing.T, dir string) error {
		return unix.Renameat2(unix.AT_FDCWD, dir+"/link1", unix.AT_FDCWD, dir+"/link2", unix.RENAME_EXCHANGE)
	}, `test "$(readlink link1)" = second`, nil},
	"setxattr": {481, func(_ *testing.T, dir string) error {
		return unix.Setxattr(dir+"/file", "user.new", []byte("(value)"), unix.XATTR_CREATE)
	}, "test -f file", unix.EEXIST},
	"snapshot": {469, func(t *testing.T, dir string) error {
		argv := testcluster.Argv(t, testcluster.Stock, "mfsmakesnapshot", dir+"/file", dir+"/new")

		return exec.CommandContext(t.Context(), argv[0], argv[1:]...).Run()
	}, "test -f new", nil},
}

// loseReplies starts the cases, and returns once the master has committed them and their replies have been dropped.
// The mounts stay connected, so they retry only when the master goes away. results waits for them.
func loseReplies(t *testing.T, c *testcluster.Cluster, build testcluster.Build, names ...string) (links []*testcluster.Link, results func() map[string]error) {
	t.Helper()

	done := map[string]chan error{}

	// Each case blocks one of a mount's ten threads.
	for group := range slices.Chunk(names, 6) {
		link := c.Link(testcluster.ClientPort)
		links = append(links, link)
		mount := c.Mount(testcluster.Options{Build: build, MasterPort: link.Port})
		mount.Run("for name in " + strings.Join(group, " ") + "; do (mkdir $name; cd $name; " + retrySetup + "); done")

		for _, name := range group {
			result, dropped := make(chan error, 1), link.Drop(retryCases[name].reply)
			done[name] = result

			go func() { result <- retryCases[name].run(t, filepath.Join(mount.Dir, name)) }()

			dropped()
		}

		link.Drop(0)
	}

	return links, func() map[string]error {
		errs := map[string]error{}

		for name, result := range done {
			select {
			case errs[name] = <-result:
			case <-time.After(testcluster.Timeout):
				t.Fatalf("%s did not return", name)
			}
		}

		return errs
	}
}

func allRetryCases() []string { return slices.Sorted(maps.Keys(retryCases)) }

// requireRanOnce requires that each case succeeded and left the state of a single run.
func requireRanOnce(t *testing.T, c *testcluster.Cluster, results map[string]error) {
	t.Helper()

	mount := c.Mount(testcluster.Options{Build: testcluster.Stock})

	for name, err := range results {
		require.NoError(t, err, name)
		mount.Run("cd " + name + "; " + retryCases[name].check)
	}
}

func saveImage(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	require.NoError(t, c.Client().Save(t.Context(), c.Addr(testcluster.MetaloggerPort)))
}

func TestRetryRunsOnce(t *testing.T) {
	t.Parallel()

	for name, interrupt := range map[string]func(*testing.T, *testcluster.Cluster, *testcluster.Process, []*testcluster.Link){
		"lost connection": func(_ *testing.T, _ *testcluster.Cluster, _ *testcluster.Process, links []*testcluster.Link) {
			for _, link := range links {
				link.Heal()
			}
		},
		"crash": func(_ *testing.T, _ *testcluster.Cluster, master *testcluster.Process, _ []*testcluster.Link) {
			master.Kill()
			master.Start()
		},
		"crash after a save": func(t *testing.T, c *testcluster.Cluster, master *testcluster.Process, _ []*testcluster.Link) {
			saveImage(t, c)
			master.Kill()
			master.Start()
		},
		"crash and orderly restart": func(_ *testing.T, c *testcluster.Cluster, master *testcluster.Process, links []*testcluster.Link) {
			for _, link := range links {
				defer link.Hold()()
			}

			master.Kill()
			master.Start()
			c.AwaitMaster()
			master.Stop()
			master.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			master := c.Master(testcluster.Options{Build: testcluster.Sanitized})
			links, results := loseReplies(t, c, testcluster.Ours, allRetryCases()...)
			interrupt(t, c, master, links)
			requireRanOnce(t, c, results())
		})
	}
}

// TestRetryWithStockPrograms checks that a retry runs again, as it always did, unless both sides are ours.
func TestRetryWithStockPrograms(t *testing.T) {
	t.Parallel()

	for name, build := range map[string]struct{ mount, before, after testcluster.Build }{
		"stock mount":             {testcluster.Stock, testcluster.Ours, testcluster.Ours},
		"stock master":            {testcluster.Ours, testcluster.Stock, testcluster.Stock},
		"stock master takes over": {testcluster.Ours, testcluster.Ours, testcluster.Stock},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			master := c.Master(testcluster.Options{Build: build.before})
			_, results := loseReplies(t, c, build.mount, allRetryCases()...)
			master.Kill()
			master.Build = build.after
			master.Start()

			for name, err := range results() {
				if want := retryCases[name].repeated; want != nil {
					require.ErrorIs(t, err, want, name)
				}
			}
		})
	}
}

// TestRetryAfterRemoval removes what the requests created before they are retried.
func TestRetryAfterRemoval(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{Build: testcluster.Sanitized})
	other := c.Mount(testcluster.Options{})
	_, results := loseReplies(t, c, testcluster.Ours, "create", "mknod", "mkdir", "symlink", "rename")
	other.Run("rm -r */new")
	master.Kill()
	master.Start()

	for name, err := range results() {
		require.NoError(t, err, name)
		other.Run("test ! -e " + name + "/new")
	}
}

// TestRetryOfFailedRequest checks that mkdir still works as a lock: the mount held the lock before, with an identical
// request, and its retry must not be taken for that one.
func TestRetryOfFailedRequest(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{})
	link := c.Link(testcluster.ClientPort)
	// With a single thread, both requests have the same msgid. With the negative cache, the kernel sends the second.
	mount := c.Mount(testcluster.Options{MasterPort: link.Port, Args: []string{"-s"}, Config: []string{"mfsnegentrycacheto=600"}})
	other := c.Mount(testcluster.Options{})

	mount.Run("mkdir lock")
	other.Run("rmdir lock")
	mount.Run("while test -e lock; do sleep 0.1; done")
	other.Run("mkdir lock")

	dropped := link.Drop(retryCases["mkdir"].reply)
	result := mount.Begin("mkdir lock 2>&1 || true")
	dropped()
	link.Drop(0)
	master.Kill()
	master.Start()
	require.Contains(t, result(), "File exists")
}
