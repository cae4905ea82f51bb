//go:build packages

package suite

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
)

// compatWorkload makes each kind of namespace change, and writes files, in a new directory.
func compatWorkload(dir string) string {
	return "mkdir " + dir + "; cd " + dir + `
		mkdir d gone; rmdir gone
		seq 200000 > d/large; echo first > small; echo second >> small; seq 5000 > cut; truncate -s 1000 cut
		ln small d/link; ln -s small symlink; mkfifo fifo; chmod 640 small; chown 7:8 cut
		echo old > replaced; echo new > renamed; mv renamed replaced; echo x > removed; rm removed
		sync d/large small cut replaced`
}

// compatListing prints the names, attributes and contents below a directory.
func compatListing(dir string) string {
	return "cd " + dir + `; find . ! -type d -printf '%p %y %m %U:%G %n %s %l\n' -o -print | sort; find . -type f | sort | xargs sha256sum`
}

// requireWorkload requires that each directory of the mount holds what compatWorkload makes on a local file system.
func requireWorkload(t *testing.T, mount testcluster.Mount, dirs ...string) {
	t.Helper()

	local := filepath.Join(t.TempDir(), "local")
	want := mount.Run(compatWorkload(local) + "; " + compatListing(local))
	require.Contains(t, want, "./d/link f 640 0:0 2 13")

	for _, dir := range dirs {
		require.Equal(t, want, mount.Run(compatListing(dir)), dir)
	}
}

// TestCompatMixedBuilds runs one build of the master with the other's chunkserver and mount, across a crash of the master.
func TestCompatMixedBuilds(t *testing.T) {
	t.Parallel()

	for name, build := range map[string]struct{ master, others testcluster.Build }{
		"our master":   {testcluster.Sanitized, testcluster.Stock},
		"stock master": {testcluster.Stock, testcluster.Ours},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			master := c.Master(testcluster.Options{Build: build.master})
			c.Chunkserver(testcluster.Options{Build: build.others})
			mount := c.Mount(testcluster.Options{Build: build.others})
			c.AwaitChunkservers(1)
			mount.Run(compatWorkload("before"))

			master.Kill()
			master.Start()
			c.AwaitChunkservers(1)
			mount.Run(compatWorkload("after"))
			requireWorkload(t, c.Mount(testcluster.Options{Build: build.others}), "before", "after")
		})
	}
}

// TestCompatRollingUpgrade hands one data directory from the stock master to ours and back, while both builds of the
// mount stay mounted. The chunkserver changes its build too.
func TestCompatRollingUpgrade(t *testing.T) {
	t.Parallel()

	for name, stop := range map[string]func(*testcluster.Process){
		"crashes": (*testcluster.Process).Kill, "orderly exits": (*testcluster.Process).Stop,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			stock := testcluster.Options{Build: testcluster.Stock}
			master, chunkserver := c.Master(stock), c.Chunkserver(stock)
			mounts := []testcluster.Mount{c.Mount(stock), c.Mount(testcluster.Options{})}

			var dirs []string

			write := func() {
				c.AwaitChunkservers(1)

				for _, mount := range mounts {
					dirs = append(dirs, "dir"+strconv.Itoa(len(dirs)))
					mount.Run(compatWorkload(dirs[len(dirs)-1]))
				}
			}

			for _, build := range []testcluster.Build{testcluster.Ours, testcluster.Stock} {
				write()
				stop(master)
				chunkserver.Stop()

				master.Build, chunkserver.Build = build, build
				master.Start()
				chunkserver.Start()
			}

			write()
			requireWorkload(t, c.Mount(stock), dirs...)
		})
	}
}

// TestCompatMetalogger starts the stock master from what the stock metalogger received from our master.
func TestCompatMetalogger(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{})
	c.Chunkserver(testcluster.Options{})
	mount := c.Mount(testcluster.Options{})
	c.AwaitChunkservers(1)
	mount.Run(compatWorkload("saved"))
	require.NoError(t, c.Client().Save(t.Context(), c.Addr(testcluster.MetaloggerPort)))

	metalogger := c.Metalogger(testcluster.Options{})
	testcluster.Await(t, "the metalogger to download the metadata", func() bool {
		_, err := os.Stat(filepath.Join(metalogger.Dir, "metadata_ml.mfs.back"))

		return err == nil
	})
	mount.Run(compatWorkload("streamed") + "; mkdir ../last-change")
	testcluster.Await(t, "the metalogger to write the last change", func() bool {
		text, _ := os.ReadFile(filepath.Join(metalogger.Dir, "changelog_ml.0.mfs"))

		return strings.Contains(string(text), "last-change")
	})
	metalogger.Stop()
	master.Kill()

	c.Master(testcluster.Options{Build: testcluster.Stock, Dir: metalogger.Dir})
	c.AwaitChunkservers(1)
	requireWorkload(t, c.Mount(testcluster.Options{Build: testcluster.Stock}), "saved", "streamed")
}
