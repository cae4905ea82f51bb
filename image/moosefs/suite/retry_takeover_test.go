//go:build packages

package suite

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
	"antler/image/moosefs/workload"
	"antler/services/mfs/files"
)

func TestRetryOnPromotedFollower(t *testing.T) {
	t.Parallel()

	for name, fromImage := range map[string]bool{"from the changes": false, "from the image": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			master, standby := c.Master(testcluster.Options{}), c.Standby(testcluster.Options{})

			if !fromImage {
				standby.Follow()
				standby.AwaitFollower()
			}

			_, results := loseReplies(t, c, testcluster.Ours, allRetryCases()...)

			if fromImage {
				saveImage(t, c)
				standby.Follow()
			}

			standby.AwaitFollower()
			master.Kill()

			_, err := standby.TakeOver()
			require.NoError(t, err)
			requireRanOnce(t, c, results())
		})
	}
}

// TestRetryLinesAreReadByAntlerd checks antlerd's parsers on a changelog that has a numbered request.
func TestRetryLinesAreReadByAntlerd(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{})
	mount := c.Mount(testcluster.Options{})
	before := c.AwaitMaster().MetaVersion

	mount.Run("mkdir dir")
	master.Kill()
	c.AwaitUnlocked()

	log, err := os.ReadFile(filepath.Join(c.Data, "changelog.0.mfs"))
	require.NoError(t, err)
	require.Regexp(t, `\|CREATE\(1,dir,.*\):2 @1\.\w+\.\w+\n`, string(log))

	cut, err := files.CutTornChange(c.Data)
	require.NoError(t, err)
	require.Zero(t, cut)

	stored, err := files.ReadStored(c.Data, true)
	require.NoError(t, err)
	require.Empty(t, stored.Problem)
	require.EqualValues(t, 1+bytes.Count(log, []byte("\n")), stored.Version)

	changed, err := files.ChangedSince(c.Data, before)
	require.NoError(t, err)
	require.True(t, changed)
}

// TestRetryUnderLoad kills the master at arbitrary points of a mixed workload.
func TestRetryUnderLoad(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{Config: []string{noStartupWait}})
	c.Chunkserver(testcluster.Options{})
	mount := c.Mount(testcluster.Options{})
	c.AwaitChunkservers(1)

	load := workload.Start(mount.Dir, 8, 1)
	await := func() {
		ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
		defer cancel()

		require.NoError(t, load.Await(ctx))
	}

	for round := range 8 {
		await()

		if round%4 == 3 {
			saveImage(t, c)
		}

		master.Kill()
		master.Start()
	}

	await()
	require.Empty(t, load.Stop())
	require.Empty(t, load.Verify(c.Mount(testcluster.Options{Build: testcluster.Stock}).Dir))
}
