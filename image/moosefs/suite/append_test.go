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
// the mount. The stock mount writes the second over the first.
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

			// The mount cannot flush while its requests for the chunk are dropped. The shell runs only built-in commands
			// while the file is open, because a child process would wait for the flush.
			dropped, signals := link.Drop(writeChunk), t.TempDir()
			restarted, appended := filepath.Join(signals, "restarted"), filepath.Join(signals, "appended")
			require.NoError(t, unix.Mkfifo(restarted, 0o600))

			done := mount.Begin("{ echo one; read line < " + restarted + "; echo two; echo three; : 3> " + appended + "; } >> log")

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
