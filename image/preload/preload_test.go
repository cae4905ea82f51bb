package preload_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority"
	"antler/services/mfs/files"
)

// mfsmaster sends a reply only after all earlier changes are on disk, and one flush covers all of them.
func TestChangesAreFlushedOnceBeforeReplies(t *testing.T) {
	require.Equal(t, `
# three changes, two answers
change
change
change
write changelog.journal
write changelog.0.mfs
fsync changelog.0.mfs
send 2
# the next changelog begins
change
write changelog.journal
write changelog.0.mfs
fsync changelog.0.mfs
rename changelog.0.mfs
change
write changelog.0.mfs
fsync changelog.0.mfs
send 1
# a child dumps all metadata
change
write changelog.journal
write changelog.0.mfs
write metadata.mfs.back
# something is written
change
write changelog.journal
write changelog.0.mfs
write stats.mfs
# the end
change
write changelog.journal
write changelog.0.mfs
fsync changelog.0.mfs
`, "\n"+trace(t))
}

func TestNoReplyAfterFailedFsync(t *testing.T) {
	require.Equal(t, `
# three changes, two answers
change
change
change
write changelog.journal
write changelog.0.mfs
fsync changelog.0.mfs fails
`, "\n"+trace(t, "broken"))
}

// Unmodified mfsmaster would continue, and append the next change to the partial one.
func TestNoReplyWhenDiskIsFull(t *testing.T) {
	require.Equal(t, `
# three changes, two answers
change
change
change
write changelog.journal
write changelog.0.mfs
write changelog.0.mfs
`, "\n"+trace(t, "full"))
}

// Unmodified mfsmaster would drop the change and still reply.
func TestNoReplyWithoutChangelog(t *testing.T) {
	out := trace(t, "many")
	require.True(t, strings.HasSuffix(out, "fsync changelog.0.mfs\nrename changelog.0.mfs\n"), out)
}

// After a power cut, antlerd finds every acknowledged change either in the flushed part of the changelog or in its
// journal. The next mfsmaster continues with both files.
func TestAcknowledgedChangesSurvivePowerCut(t *testing.T) {
	for _, answers := range []int{1, 2, 6, 7, 8, 63, 133, 134, 135, 136, 220} {
		dir, program := buildFakeMaster(t)
		path := filepath.Join(dir, "changelog.0.mfs")

		var all string

		for _, answers := range []int{answers, 6, answers} {
			out, err := program("cut", strconv.Itoa(answers)).Output()
			require.ErrorContains(t, err, "killed")

			all += string(out)

			left, err := os.ReadFile(path)
			require.NoError(t, err)

			if answers == 6 {
				require.Less(t, len(left), len(all), "the changelog alone must lack some changes")
			}

			require.NoError(t, files.ReplayJournal(dir))
			require.NoError(t, files.MakeJournal(dir))

			found, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, all, string(found), "%d answers", answers)
		}
	}
}

// A journal is replayed only onto its own changelog, and only if there is no gap between them.
func TestJournalReplaysOnlyOntoItsChangelog(t *testing.T) {
	dir, program := buildFakeMaster(t)
	_, err := program("cut", "6").Output()
	require.ErrorContains(t, err, "killed")

	path := filepath.Join(dir, "changelog.0.mfs")
	require.NoError(t, os.Truncate(path, 20))
	require.ErrorContains(t, files.ReplayJournal(dir), "changes are missing")
	require.FileExists(t, filepath.Join(dir, files.Journal), "the journal must be kept for recovery")

	const next = "1234: the first change of the next changelog\n"

	require.NoError(t, os.WriteFile(path, []byte(next), 0o600))
	require.NoError(t, files.ReplayJournal(dir))

	left, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, next, string(left))
}

// A zeroed table has no resident pages and reads as zeros.
func TestEmptyTablesTakeNoMemory(t *testing.T) {
	dir := t.TempDir()
	library, path := filepath.Join(dir, "tables.so"), filepath.Join(dir, "tables")

	compile(t, "-shared", "-fPIC", "-nostdlib", "-fno-stack-protector", "-fno-builtin", "-o", library, "src/tables/tables.c")
	compile(t, "-fno-builtin", "-o", path, "testdata/tables.c")

	cmd := exec.CommandContext(t.Context(), path)
	cmd.Env = append(os.Environ(), "LD_PRELOAD="+library)

	out, err := cmd.CombinedOutput()
	require.NoError(t, err)
	require.Equal(t, "mapped: zeros, 0 MiB\nallocated: zeros, 0 MiB\nbeside it: kept\nsmall: zeros\n", string(out))
}

// mfsmaster must exit by itself, because antlerd may not be running to kill it.
func TestMasterExitsWhenLeaseExpires(t *testing.T) {
	dir := t.TempDir()
	library, path := filepath.Join(dir, "lease.so"), filepath.Join(dir, "serve")

	compile(t, "-shared", "-fPIC", "-nostdlib", "-fno-stack-protector", "-fno-builtin", "-o", library, "src/lease/lease.c")
	compile(t, "-O2", "-D_FORTIFY_SOURCE=2", "-o", path, "testdata/lease.c")

	lease := authority.LeaseFile(filepath.Join(dir, "lease"))
	serve := func() (*exec.Cmd, *bufio.Reader, *strings.Builder) {
		var output strings.Builder

		cmd := exec.CommandContext(t.Context(), path)
		cmd.Env, cmd.Stderr = append(os.Environ(), "LD_PRELOAD="+library, "ANTLER_LEASE="+string(lease)), &output

		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())

		return cmd, bufio.NewReader(out), &output
	}

	cmd, _, output := serve()
	require.Error(t, cmd.Wait())
	require.Contains(t, output.String(), "it can't see for how long it may serve")

	require.NoError(t, lease.Save(time.Hour))

	cmd, out, output := serve()
	line, err := out.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "serves\n", line)

	require.NoError(t, lease.Save(0))
	require.Error(t, cmd.Wait())
	require.Contains(t, output.String(), "it is over")
}

// trace runs testdata/story.c with the library preloaded and returns the calls that reached the kernel.
func trace(t *testing.T, args ...string) string {
	t.Helper()

	_, program := buildFakeMaster(t)

	out, err := program(args...).Output()
	require.Equal(t, len(args) > 0, err != nil, "%v", err)

	return string(out)
}

// buildFakeMaster compiles testdata/story.c. program runs it in dir with the library preloaded.
func buildFakeMaster(t *testing.T) (dir string, program func(args ...string) *exec.Cmd) {
	t.Helper()

	dir = t.TempDir()
	require.NoError(t, files.MakeJournal(dir))

	library, path := filepath.Join(dir, "groupcommit.so"), filepath.Join(dir, "story")

	sources, err := filepath.Glob("src/groupcommit/*.c")
	require.NoError(t, err)

	compile(t, append([]string{"-shared", "-fPIC", "-nostdlib", "-fno-stack-protector", "-o", library}, sources...)...)
	compile(t, "-rdynamic", "-o", path, "testdata/story.c")

	return dir, func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), path, args...)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "LD_PRELOAD="+library), os.Stderr

		return cmd
	}
}

func compile(t *testing.T, args ...string) {
	t.Helper()

	// Stat the source, so that the go test cache is invalidated when it changes.
	require.FileExists(t, args[len(args)-1])

	out, err := exec.CommandContext(t.Context(), "cc", args...).CombinedOutput()
	require.NoError(t, err, "cc %s: %s", strings.Join(args, " "), out)
}
