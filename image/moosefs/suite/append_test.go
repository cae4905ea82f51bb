//go:build packages

package suite

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/image/moosefs/testcluster"
)

// TestAppendAcrossRestart appends before and after a restart of the master, while the first write is still buffered in
// the mount. The second comes through a descriptor that is opened after the restart, and the third through the first
// descriptor. The stock mount writes the second over the first.
func TestAppendAcrossRestart(t *testing.T) {
	t.Parallel()

	const writeChunk = 434

	for build, want := range map[testcluster.Build]string{
		testcluster.Stock: "two\nthree\n",
		testcluster.Ours:  "one\ntwo\nthree\n",
	} {
		t.Run(string(build), func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			master := c.Master(testcluster.Options{})
			c.Chunkserver(testcluster.Options{})
			link := c.Link(testcluster.ClientPort)
			mount := c.Mount(testcluster.Options{Build: build, MasterPort: link.Port})
			c.AwaitChunkservers(1)

			// The mount cannot flush while its requests for the chunk are dropped. Closing a descriptor would wait
			// for the flush, so the script closes none before it has signalled.
			dropped, signals := link.Drop(writeChunk), t.TempDir()
			restarted, appended := filepath.Join(signals, "restarted"), filepath.Join(signals, "appended")
			require.NoError(t, unix.Mkfifo(restarted, 0o600))

			done := mount.Begin(`perl -e '
				open(A, ">>", "log") && syswrite(A, "one\n") && open(R, "<", $ARGV[0]) && <R> &&
				open(B, ">>", "log") && syswrite(B, "two\n") && syswrite(A, "three\n") &&
				open(S, ">", $ARGV[1]) && close(A) && close(B) || die $!' ` + restarted + " " + appended)

			dropped()
			master.Kill()
			master.Start()
			require.NoError(t, os.WriteFile(restarted, []byte("\n"), 0o600))
			testcluster.Await(t, "the appends", func() bool { return unix.Access(appended, unix.F_OK) == nil })
			link.Heal()
			done()
			require.Equal(t, want, c.Mount(testcluster.Options{}).Run("cat log"))
		})
	}
}
