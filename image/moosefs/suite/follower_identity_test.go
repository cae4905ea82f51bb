//go:build packages

package suite

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs"
	"antler/image/moosefs/testcluster"
	"antler/services/mfs/files"
)

var identitySeed = flag.Uint64("identity-seed", 1, "seed of the workload after which a follower is compared with a cold start")

// notCausedByClients lists the changelog operations that the workload need not cover.
var notCausedByClients = slices.Concat(
	// Only earlier versions of MooseFS write these.
	strings.Fields("AQUIRE CSADD CSDEL CUSTOMER EMPTYRESERVED INCVERSION NEXTCHUNKID SCECON SCRAIDON SESSION SETGOAL"), //nolint:misspell // MooseFS's spelling
	// Only a file system from before erasure coding gets this one.
	strings.Fields("SCECVERSION"),
	// The master writes these at its start, or on a timer.
	strings.Fields("AUTOARCH EMPTYSUSTAINED EMPTYTRASH FREEINODES IDLE RENUMERATEEDGES SETFILECHUNK SETMETAID"),
	// Chunkservers cause these.
	strings.Fields("CHUNKADD CHUNKDEL CSDBOP SETVERSION"),
)

// identity is the result of compareWithColdStart.
type identity struct {
	Seed       uint64 `json:"seed"`
	Changes    uint64 `json:"changes"`
	FromTail   uint64 `json:"changesFromTail"`
	Operations int    `json:"kindsOfOperation"`
	ImageBytes int    `json:"imageBytes"`
	Identical  bool   `json:"identical"`
}

func TestPromotedFollowerEqualsColdStart(t *testing.T) {
	t.Parallel()
	result := compareWithColdStart(t, *identitySeed)
	require.True(t, result.Identical, "%+v", result)
	t.Logf("%+v", result)
}

// compareWithColdStart runs one round of the workload before the follower's image is saved, one that the follower
// receives from the master, and one that it reads at its promotion. It compares the promoted master's image with a cold
// start's, byte for byte.
func compareWithColdStart(tb testing.TB, seed uint64) identity {
	c := testcluster.New(tb)
	options := testcluster.Options{Config: []string{"ATIME_MODE=0", "ANTLER_STARTUP_WAIT=0"}}
	master := c.Master(options)
	w := newEveryOperation(tb, c, seed)
	w.round()
	require.NoError(tb, c.Client().Save(tb.Context(), c.Addr(testcluster.MetaloggerPort)))

	options.Build = testcluster.Sanitized
	standby := c.Standby(options)
	standby.Follow()
	base := standby.AwaitFollower().Base
	w.round()
	standby.AwaitFollower()
	standby.Keeper.Pause()
	w.round()
	w.finish()
	master.Kill()
	c.AwaitUnlocked()

	cold := filepath.Join(tb.TempDir(), "cold")
	require.NoError(tb, os.CopyFS(cold, os.DirFS(c.Data)))
	promotion, err := standby.TakeOver()
	require.NoError(tb, err)
	c.AwaitMaster()
	require.NoError(tb, c.Client().Save(tb.Context(), c.Addr(testcluster.MetaloggerPort)))
	saved := c.AwaitMaster().LastStoreMetaVersion
	standby.Kill()
	require.Contains(tb, standby.Output(), promotedMessage)

	// The promoted master's timers may have made changes before it saved, so the cold start gets those too.
	changes := changesBetween(tb, c.Data, base, saved)
	replaceChangelogs(tb, cold, changes)
	restoreImage(tb, c, testcluster.Ours, cold)

	promoted, err := os.ReadFile(filepath.Join(c.Data, "metadata.mfs.back"))
	require.NoError(tb, err)
	restored, err := os.ReadFile(filepath.Join(cold, "metadata.mfs"))
	require.NoError(tb, err)
	return identity{
		Seed: seed, Changes: promotion.Version - base, FromTail: promotion.Tail, Operations: requireCoverage(tb, changes),
		ImageBytes: len(promoted), Identical: bytes.Equal(promoted, restored),
	}
}

// changesBetween returns the changelog lines from version first up to, but not including, version end.
func changesBetween(tb testing.TB, dir string, first, end uint64) []string {
	var changes []string
	// The changelog is rotated on the hour.
	for _, name := range []string{"changelog.1.mfs", "changelog.0.mfs"} {
		log, _ := os.ReadFile(filepath.Join(dir, name))
		for line := range strings.Lines(string(log)) {
			var version uint64
			if _, err := fmt.Sscanf(line, "%d:", &version); err == nil && version >= first && version < end {
				changes = append(changes, line)
			}
		}
	}
	require.Len(tb, changes, int(end-first))
	return changes
}

func replaceChangelogs(tb testing.TB, dir string, changes []string) {
	require.NoError(tb, os.RemoveAll(filepath.Join(dir, "changelog.1.mfs")))
	require.NoError(tb, files.WriteSynced(filepath.Join(dir, "changelog.0.mfs"), []byte(strings.Join(changes, ""))))
}

// restoreImage loads a data directory as a cold start does, and saves the result as metadata.mfs.
func restoreImage(tb testing.TB, c *testcluster.Cluster, build testcluster.Build, dir string) {
	argv := testcluster.Argv(tb, build, "mfsmaster", "-c", c.File("DATA_PATH="+dir, "WORKING_USER=root", "WORKING_GROUP=root"), "restore")
	cmd := exec.CommandContext(tb.Context(), argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "ASAN_OPTIONS=detect_leaks=0")
	out, err := cmd.CombinedOutput()
	require.NoError(tb, err, "%s", out)
}

// requireCoverage requires that the changes include every operation that MooseFS can replay and a client can cause. It
// returns the number of different operations.
func requireCoverage(tb testing.TB, changes []string) int {
	seen := map[string]bool{}
	for _, line := range changes {
		_, operation, _ := strings.Cut(line, "|")
		operation, _, _ = strings.Cut(operation, "(")
		seen[operation] = true
	}
	known := replayableOperations(tb)
	require.Subset(tb, known, slices.Concat(notCausedByClients, slices.Collect(maps.Keys(seen))), "restore.c was misread")
	missing := slices.DeleteFunc(known, func(name string) bool { return seen[name] || slices.Contains(notCausedByClients, name) })
	require.Empty(tb, missing, "the workload does not cause these operations")
	return len(seen)
}

// replayableOperations reads the operations from restore_line in MooseFS's source. It compares a name of four letters
// as a number, and a longer one also as a string.
func replayableOperations(tb testing.TB) []string {
	cache, err := testcluster.Cache()
	require.NoError(tb, err)
	dir := filepath.Join(tb.TempDir(), "source")
	require.NoError(tb, moosefs.WriteSource(tb.Context(), cache, dir))
	source, err := os.ReadFile(filepath.Join(dir, "mfsmaster/restore.c"))
	require.NoError(tb, err)

	var names []string
	pattern := regexp.MustCompile(`strncmp\(ptr,"(\w+)"|HASHCODE\('(.)','(.)','(.)','(.)'\):\s+return`)
	for _, match := range pattern.FindAllStringSubmatch(string(source), -1) {
		names = append(names, strings.Join(match[1:], ""))
	}
	return names
}
