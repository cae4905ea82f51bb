//go:build packages

package suite

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
)

const promotedMessage = "follower promoted"

// followed is a master with a follower that has seen the directories "seen0" to "seen9".
type followed struct {
	*testing.T
	*testcluster.Cluster

	master  *testcluster.Process
	standby *testcluster.Standby
	session *rawSession
}

func newFollowed(t *testing.T, config ...string) *followed {
	t.Parallel()
	f := &followed{T: t, Cluster: testcluster.New(t)}
	f.master = f.Master(testcluster.Options{Config: config})
	f.standby = f.Standby(testcluster.Options{Build: testcluster.Sanitized, Config: config})
	f.session = newRawSession(t, f.Cluster, "test", 0)
	f.standby.Follow()
	f.mkdirs("seen")
	f.standby.AwaitFollower()
	return f
}

func (f *followed) mkdirs(prefix string) {
	for i := range 10 {
		f.session.mkdir(fmt.Sprint(prefix, i))
	}
}

// missChanges creates "missed0" to "missed9" without the follower.
func (f *followed) missChanges() {
	f.standby.Keeper.Pause()
	f.mkdirs("missed")
}

func (f *followed) kill(master *testcluster.Process) {
	master.Kill()
	f.AwaitUnlocked()
}

// crash kills the master after changes that the follower has missed.
func (f *followed) crash() {
	f.missChanges()
	f.kill(f.master)
}

func (f *followed) save() {
	require.NoError(f, f.Client().Save(f.Context(), f.Addr(testcluster.MetaloggerPort)))
}

func (f *followed) read(name string) string {
	content, err := os.ReadFile(filepath.Join(f.Data, name))
	require.NoError(f, err)
	return string(content)
}

func (f *followed) write(name string, content ...string) {
	require.NoError(f, os.WriteFile(filepath.Join(f.Data, name), []byte(strings.Join(content, "")), 0o600))
}

// split returns the changelog before the line that creates a directory, that line, and the rest.
func (f *followed) split(directory string) (before, line, after string) {
	lines := slices.Collect(strings.Lines(f.read("changelog.0.mfs")))
	i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, "|CREATE(1,"+directory+",") })
	require.GreaterOrEqual(f, i, 0)
	return strings.Join(lines[:i], ""), lines[i], strings.Join(lines[i+1:], "")
}

func (f *followed) rotateBefore(directory string) {
	before, line, after := f.split(directory)
	f.write("changelog.1.mfs", before)
	f.write("changelog.0.mfs", line, after)
}

func (f *followed) replaceIn(directory, old, replacement string) {
	before, line, after := f.split(directory)
	f.write("changelog.0.mfs", before, strings.Replace(line, old, replacement, 1), after)
}

// changeImage rewrites the version (0) or the metadata ID (1) in the saved image's header.
func (f *followed) changeImage(field int, add uint64) {
	image := []byte(f.read("metadata.mfs.back"))
	at := image[8+8*field:]
	binary.BigEndian.PutUint64(at, binary.BigEndian.Uint64(at)+add)
	f.write("metadata.mfs.back", string(image))
}

// divergeEarlier lets another master run, and leaves a history that differs from the follower's only before the
// follower's last line. That can happen if a power cut loses changes that the follower has.
func (f *followed) divergeEarlier(build testcluster.Build) {
	f.standby.Keeper.Pause()
	f.kill(f.master)
	history := f.read("changelog.0.mfs")
	other := f.Master(testcluster.Options{Build: build})
	f.AwaitMaster()
	f.kill(other)
	f.write("changelog.0.mfs", strings.Replace(history, "seen3", "other", 1))
}

func TestFollowerIsPromoted(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*followed){
		"ten changes behind":          (*followed).crash,
		"rotated within the tail":     func(f *followed) { f.crash(); f.rotateBefore("missed4") },
		"rotated before the tail":     func(f *followed) { f.crash(); f.rotateBefore("missed0") },
		"after a save":                func(f *followed) { f.missChanges(); f.save(); f.kill(f.master) },
		"after an orderly exit":       func(f *followed) { f.missChanges(); f.session.conn.Close(); f.master.Stop() },
		"after a torn line is cut":    func(f *followed) { f.crash(); f.write("changelog.0.mfs", f.read("changelog.0.mfs"), "99: 1|CRE") },
		"after an interrupted stream": func(f *followed) { f.missChanges(); f.standby.Follow(); f.standby.AwaitFollower(); f.kill(f.master) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowed(t)
			stop(f)

			promotion, err := f.standby.TakeOver()
			require.NoError(t, err)
			info := f.AwaitMaster()
			require.EqualValues(t, 21, info.Directories)
			require.GreaterOrEqual(t, info.MetaVersion, promotion.Version)
			require.Contains(t, f.standby.Output(), promotedMessage)
			require.NotContains(t, f.standby.Output(), "follower discarded")
			require.NoFileExists(t, filepath.Join(f.Data, "metadata.mfs"), "a start renames the image of an orderly exit")
		})
	}
}

func TestDoubtMeansColdStart(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		damage func(*followed)
		doubt  string
		// directories is how many a cold start finds, or 0 if it fails too.
		directories uint32
	}{
		"the follower is ahead": {func(f *followed) {
			f.crash()
			before, _, _ := f.split("seen8")
			f.write("changelog.0.mfs", before)
		}, "but the data directory ends at", 9},
		"another line at the follower's version": {func(f *followed) {
			f.crash()
			f.replaceIn("seen9", "seen9", "other")
		}, "do not contain the follower's last change", 21},
		"a gap": {func(f *followed) {
			f.crash()
			before, _, after := f.split("missed4")
			f.write("changelog.0.mfs", before, after)
		}, "changes are missing", 0},
		"a torn last line": {func(f *followed) {
			f.crash()
			f.write("changelog.0.mfs", f.read("changelog.0.mfs"), "99: 1|CRE")
		}, "the last line is incomplete", 1},
		"no changelog": {func(f *followed) {
			f.missChanges()
			f.save()
			f.kill(f.master)
			require.NoError(f, os.Remove(filepath.Join(f.Data, "changelog.0.mfs")))
		}, "do not contain the follower's last change", 21},
		"a change that does not apply": {func(f *followed) {
			f.crash()
			f.replaceIn("missed4", "missed4", "seen4")
		}, "does not apply", 0},
		"a change that does not parse": {func(f *followed) {
			f.crash()
			f.replaceIn("missed9", "(1,", "(1;")
		}, "does not apply", 20},
		"a newer image": {func(f *followed) {
			f.missChanges()
			f.save()
			f.kill(f.master)
			f.changeImage(0, 5)
		}, "but the data directory reaches", 21},
		"an image of another file system": {func(f *followed) {
			f.missChanges()
			f.save()
			f.kill(f.master)
			f.changeImage(1, 1)
		}, "metadata ID", 21},
		"the old master still runs": {(*followed).missChanges, "still holds .mfsmaster.lock", 0},
		"an earlier line differs after another run": {func(f *followed) {
			f.divergeEarlier(testcluster.Ours)
		}, "another run", 11},
		"an earlier line differs after a stock master": {func(f *followed) {
			f.divergeEarlier(testcluster.Stock)
		}, "another run", 11},
		"a restored directory": {func(f *followed) {
			f.crash()
			require.NoError(f, os.Remove(filepath.Join(f.Data, ".mfsmaster.lock")))
		}, "restored", 21},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowed(t)
			test.damage(f)

			_, err := f.standby.Promote()
			require.ErrorContains(t, err, test.doubt)
			f.standby.Trigger()

			if test.directories == 0 {
				require.False(t, f.standby.Wait().Success())
			} else {
				require.Equal(t, test.directories, f.AwaitMaster().Directories)
			}
			require.NotContains(t, f.standby.Output(), promotedMessage)
		})
	}
}
