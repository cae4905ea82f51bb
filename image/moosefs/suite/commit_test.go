//go:build packages

package suite

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/image/moosefs/testcluster"
	"antler/services/mfs/files"
)

const packetMkdir = 418

// crashDisk is an ext4 file system for the master's data.
type crashDisk struct {
	t          *testing.T
	image, dir string
}

// newCrashDisk moves the cluster's empty data directory to a new disk.
func newCrashDisk(t *testing.T, c *testcluster.Cluster) crashDisk {
	t.Helper()

	d := crashDisk{t: t, image: filepath.Join(t.TempDir(), "disk"), dir: c.Data}
	d.run("mkfs.ext4", "-q", "-b", "4096", "-d", c.Data, d.image, "32M")
	d.mount()
	t.Cleanup(func() { _ = unix.Unmount(d.dir, unix.MNT_DETACH) })

	return d
}

func (d crashDisk) run(name string, args ...string) {
	out, err := exec.CommandContext(d.t.Context(), name, args...).CombinedOutput()
	require.NoError(d.t, err, "%s: %s", name, out)
}

// mount uses a loop device that is freed with the mount. The commit interval keeps ext4 from flushing by itself.
func (d crashDisk) mount() { d.run("mount", "-o", "loop,commit=600", d.image, d.dir) }

// fail makes all further I/O fail, and discards what was not flushed.
func (d crashDisk) fail() {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN

	dir, err := os.Open(d.dir)
	require.NoError(d.t, err)

	defer dir.Close()

	require.NoError(d.t, unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, noLogFlush))
}

// recover mounts the failed disk again, once the killed processes have released it.
func (d crashDisk) recover() {
	testcluster.Await(d.t, "the disk to be unmounted", func() bool { return unix.Unmount(d.dir, 0) == nil })
	d.mount()
}

func withAndWithoutJournal(t *testing.T, test func(*testing.T, *writeCluster, crashDisk)) {
	t.Helper()

	for _, journal := range []bool{true, false} {
		t.Run(fmt.Sprintf("journal %t", journal), func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			disk := newCrashDisk(t, c)
			test(t, startWriteCluster(t, c, journal), disk)
		})
	}
}

// The second round fills the journal more than once.
func TestCommitSurvivesPowerCut(t *testing.T) {
	t.Parallel()

	withAndWithoutJournal(t, func(t *testing.T, c *writeCluster, disk crashDisk) {
		total := 0

		for round, count := range []int{5, 150, 5} {
			c.writer.Run(fmt.Sprintf("seq -f %d.%%g %d | xargs mkdir", round, count))
			disk.fail()
			c.master.Kill()
			disk.recover()

			if _, err := os.Stat(filepath.Join(c.Data, files.Journal)); err == nil && round == 0 {
				changelog, err := os.ReadFile(filepath.Join(c.Data, "changelog.0.mfs"))
				require.NoError(t, err)
				require.NotContains(t, string(changelog), ",0.5,", "only the journal must have the last change")
			}

			c.startMaster()

			total += count
			require.Equal(t, fmt.Sprintln(total), c.other.Run("ls | wc -l"))
		}
	})
}

// Unmodified MooseFS ignores the error and replies.
func TestCommitFailureWithholdsReplyAndLine(t *testing.T) {
	t.Parallel()

	withAndWithoutJournal(t, func(t *testing.T, c *writeCluster, disk crashDisk) {
		logs := t.TempDir()
		logged := func(name string) bool {
			text, _ := os.ReadFile(filepath.Join(logs, "changelog_ml.0.mfs"))

			return regexp.MustCompile(`CREATE\(1,` + name + `,`).Match(text)
		}

		c.Metalogger(testcluster.Options{Dir: logs})
		testcluster.Await(t, "the metalogger to follow", func() bool {
			c.writer.Run("mkdir before; rmdir before")

			return logged("before")
		})

		replies := c.writer.Seen(packetMkdir + 1)

		disk.fail()

		done := c.writer.Begin("mkdir after")

		require.Equal(t, 1, c.master.Wait().ExitCode())
		c.master.Kill()
		disk.recover()
		require.Equal(t, replies, c.writer.Seen(packetMkdir+1))
		require.False(t, logged("after"))

		c.startMaster()
		done()
	})
}

func TestCommitFailureWithholdsCommand(t *testing.T) {
	t.Parallel()

	withAndWithoutJournal(t, func(t *testing.T, c *writeCluster, disk crashDisk) {
		// The file is open before the disk fails, so the first change after that is the new chunk.
		gate := filepath.Join(t.TempDir(), "gate")
		done := c.writer.Begin(fmt.Sprintf("exec 3> f; : > %s; while test -e %[1]s; do sleep 0.02; done; printf new >&3", gate))

		testcluster.Await(t, "the file to be open", func() bool { return unix.Access(gate, unix.F_OK) == nil })
		disk.fail()
		require.NoError(t, os.Remove(gate))

		require.Equal(t, 1, c.master.Wait().ExitCode())
		c.master.Kill()
		disk.recover()
		require.Zero(t, c.chunkserver.Seen(packetCreate))

		c.startMaster()
		done()
		require.Equal(t, "new", c.other.Run("cat f"))
	})
}

// Unmodified MooseFS writes to three tables of 128 MiB in the master, and to one in the chunkserver.
func TestEmptyTablesTakeNoMemory(t *testing.T) {
	if os.Getenv("SANITIZE") == "1" {
		t.Skip("the sanitizers need memory of their own")
	}

	c := newWriteCluster(t, true)
	writtenChunk(c)

	for _, process := range []*testcluster.Process{c.master, c.chunkserver.Process} {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", process.PID()))
		require.NoError(t, err)

		kib, err := strconv.Atoi(string(regexp.MustCompile(`VmRSS:\s*(\d+)`).FindSubmatch(status)[1]))
		require.NoError(t, err)
		require.Less(t, kib, 128<<10)
	}
}
