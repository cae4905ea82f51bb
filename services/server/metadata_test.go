package server

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health/healthtest"
	"antler/services/mfs/files"
)

// fakeMetadata has real metadata files, and a master that only counts its dumps.
type fakeMetadata struct {
	files.Paths

	saved int
	// aside is the backup that SaveAside returns.
	aside    files.Source
	asideErr error
	// rebuildErr is the error with which mfsmaster fails to load a copy.
	rebuildErr error
}

func (f *fakeMetadata) Rebuild(context.Context, files.Stored) error { return f.rebuildErr }

func (f *fakeMetadata) SaveAside(context.Context) (files.Source, error) { return f.aside, f.asideErr }

func (f *fakeMetadata) Save(context.Context) error {
	f.saved++

	return nil
}

// metalogger writes a metadata file of the given version to the node's metalogger directory.
func (n *testNode) metalogger(t *testing.T, version uint64) {
	t.Helper()

	n.writeMetadata(t, n.metadata.Metalogger, "metadata_ml.mfs.back", version)
}

func (n *testNode) writeMetadata(t *testing.T, dir, name string, version uint64) {
	t.Helper()

	n.writeMetadataWithID(t, 7, dir, name, version)
}

// writeMetadataWithID writes a metadata file for the file system with the given ID.
func (n *testNode) writeMetadataWithID(t *testing.T, id uint64, dir, name string, version uint64) {
	t.Helper()

	content := binary.BigEndian.AppendUint64([]byte("MFSM 2.0"), version)
	content = append(binary.BigEndian.AppendUint64(content, id), "content[MFS EOF MARKER]"...)

	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
}

func TestListSourcesCoversAllNodes(t *testing.T) {
	c := newCluster(t)
	c.serve("", 5)
	c.node("n2").metalogger(t, 80)
	c.node("n3").metalogger(t, 90)

	spec := healthtest.Authority("n1", "", 5)
	spec.MetaVersion, spec.MetadataID = 100, 7
	c.setAuthority("n1", spec)

	reply, err := antlerv1.NewMetadataServiceClient(c.dial("n1", c.files.Reader)).ListSources(t.Context(), &antlerv1.ListSourcesRequest{})
	require.NoError(t, err)
	require.EqualValues(t, 100, reply.ServedVersion)
	require.Empty(t, reply.Silent)

	var names []string
	for _, source := range reply.Sources {
		names = append(names, source.Name)
	}

	require.Equal(t, []string{"n3/metalogger", "n2/metalogger", "n1/replica", "n2/replica"}, names)
	require.EqualValues(t, 10, reply.Sources[0].LostChanges)
	require.EqualValues(t, 20, reply.Sources[1].LostChanges)
	require.Zero(t, reply.Sources[3].LostChanges, "an up-to-date replica lacks no changes")
	require.True(t, reply.Sources[3].Current)
	require.Empty(t, reply.Sources[2].Problem)
	require.Contains(t, reply.Sources[2].Note, "make this node active first")
}

func TestFetchDefaultsToActiveMaster(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)
	c.node("n1").writeMetadata(t, c.node("n1").metadata.Data, "metadata.mfs.back", 100)

	fetch := func(role func() antlerv1.MetadataServiceClient) (map[string][]byte, error) {
		stream, err := role().Fetch(t.Context(), &antlerv1.FetchRequest{})
		require.NoError(t, err)

		files := map[string][]byte{}

		for {
			reply, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return files, nil
			}

			if err != nil {
				return nil, err
			}

			files[reply.File] = append(files[reply.File], reply.Data...)
		}
	}

	// Any node accepts the call.
	files, err := fetch(func() antlerv1.MetadataServiceClient {
		return antlerv1.NewMetadataServiceClient(c.dial("n3", c.files.Admin))
	})
	require.NoError(t, err)
	require.Len(t, files, 1)
	require.Contains(t, string(files["metadata.mfs.back"]), "EOF MARKER")
	require.Equal(t, 1, c.node("n1").metadata.saved)

	_, err = fetch(func() antlerv1.MetadataServiceClient {
		return antlerv1.NewMetadataServiceClient(c.dial("n3", c.files.Reader))
	})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
}

func restoreCall(t *testing.T, c *testCluster, request *antlerv1.RestoreRequest) (last *antlerv1.RestoreResponse, err error) {
	t.Helper()

	stream, err := antlerv1.NewMetadataServiceClient(c.dial("n3", c.files.Admin)).Restore(t.Context(), request)
	require.NoError(t, err)

	for {
		reply, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return last, nil
		}

		if err != nil {
			return nil, err
		}

		last = reply
	}
}

func TestRestoreReturnsPlanBeforeActing(t *testing.T) {
	c := newCluster(t)
	c.serve("", 5)
	c.node("n2").metalogger(t, 80)
	c.node("n3").metalogger(t, 90)

	for _, name := range []string{"n1", "n2", "n3"} {
		spec := healthtest.Authority(name, "", 5)
		spec.MetaVersion, spec.MetadataID, spec.UpToDate = 100, 7, nil
		c.setAuthority(name, spec)
	}

	plan, err := restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n2/metalogger"})
	require.NoError(t, err)
	require.Equal(t, "n1", plan.Plan.Target)
	require.EqualValues(t, 80, plan.Plan.Source.Version)
	require.Contains(t, plan.Plan.GivenUp[0], "at least changes 80 to 99")
	require.Equal(t, []string{"n3/metalogger has version 90"}, plan.Plan.Better)
	require.Empty(t, c.node("n1").authority.calls)

	// The confirmation must name the right version and a reason.
	_, err = restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n2/metalogger", LoseAfter: 81, Reason: "both disks died"})
	require.Equal(t, "OTHER_VERSION", reasonOf(t, err))

	_, err = restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n2/metalogger", LoseAfter: 80})
	require.Equal(t, codes.InvalidArgument, status.Code(err))

	c.node("n1").metadata.rebuildErr = errors.New("mfsmaster can't load the copy: hole in change files")
	_, err = restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n2/metalogger", LoseAfter: 80, Reason: "both disks died"})
	require.Equal(t, "NOT_LOADED", reasonOf(t, err))
	require.ErrorContains(t, err, "hole in change files")
	require.Empty(t, c.node("n1").authority.calls)

	c.node("n1").metadata.rebuildErr = nil
	done, err := restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n2/metalogger", LoseAfter: 80, Reason: "both disks died"})
	require.NoError(t, err)
	require.True(t, done.Progress.Done)
	require.Equal(t, []string{"restore 80 of 7 on n1 by admin because both disks died"}, c.node("n1").authority.calls)
}

// A source that a restore has superseded can have a higher version than the live metadata.
func TestSupersededSourcesAreListedLast(t *testing.T) {
	c := newCluster(t)
	c.serve("n1", 5)
	c.node("n2").metalogger(t, 90)
	c.node("n3").metalogger(t, 50)

	before := time.Now().Add(-time.Hour)
	files, err := filepath.Glob(filepath.Join(c.node("n2").metadata.Metalogger, "*"))
	require.NoError(t, err)

	for _, file := range files {
		require.NoError(t, os.Chtimes(file, before, before))
	}

	spec := healthtest.Authority("n3", "n1", 5)
	spec.Audit = []resources.Audit{{Kind: resources.CommandRestore, Epoch: 5, Who: "ann", At: before.Add(time.Minute).Unix()}}
	c.setAuthority("n3", spec)

	reply, err := antlerv1.NewMetadataServiceClient(c.dial("n3", c.files.Reader)).ListSources(t.Context(), &antlerv1.ListSourcesRequest{})
	require.NoError(t, err)

	last := reply.Sources[len(reply.Sources)-1]
	require.Equal(t, "n3/metalogger", reply.Sources[0].Name)
	require.Empty(t, reply.Sources[0].Problem)
	require.Equal(t, "n2/metalogger", last.Name)
	require.Contains(t, last.Problem, "predates the forced failover or restore by ann")
}

// A new cluster accepts the metadata of any file system, and has no newer source.
func TestRestoreOntoNewCluster(t *testing.T) {
	c := newCluster(t)
	c.serve("", 0)
	c.node("n3").writeMetadataWithID(t, 9, c.node("n3").metadata.Metalogger, "metadata_ml.mfs.back", 90)

	for _, name := range []string{"n1", "n2", "n3"} {
		spec := healthtest.Authority(name, "", 0)
		spec.Phase, spec.Formatted = resources.AuthorityPhaseForming, false
		c.setAuthority(name, spec)
	}

	plan, err := restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n3/metalogger"})
	require.NoError(t, err)
	require.Equal(t, "n1", plan.Plan.Target)
	require.Empty(t, plan.Plan.Better)
	require.Zero(t, plan.Plan.ServedVersion)

	reply, err := antlerv1.NewMetadataServiceClient(c.dial("n1", c.files.Reader)).ListSources(t.Context(), &antlerv1.ListSourcesRequest{})
	require.NoError(t, err)
	require.Equal(t, "it has no file system yet", reply.Sources[1].Note)
	require.False(t, reply.Sources[1].Current)

	_, err = restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n3/metalogger", LoseAfter: 90, Reason: "the house burnt"})
	require.NoError(t, err)
	require.Equal(t, []string{"restore 90 of 9 on n1 by admin because the house burnt"}, c.node("n1").authority.calls)
}

func TestRestoreErrors(t *testing.T) {
	for _, tc := range []struct {
		name    string
		request *antlerv1.RestoreRequest
		prepare func(*testCluster)
		reason  string
	}{
		{"master is active", &antlerv1.RestoreRequest{Source: "n3/metalogger"}, func(c *testCluster) { c.serve("n1", 5) }, "SERVING"},
		{"restore in progress", &antlerv1.RestoreRequest{Source: "n3/metalogger"}, func(c *testCluster) {
			spec := healthtest.Authority("n3", "n1", 6)
			spec.Phase, spec.Formatted, spec.MetaVersion = resources.AuthorityPhaseForming, false, 80
			c.setAuthority("n3", spec)
		}, "RESTORING"},
		{"another file system", &antlerv1.RestoreRequest{Source: "n3/metalogger"}, func(c *testCluster) {
			spec := healthtest.Authority("n1", "", 5)
			spec.MetadataID = 8
			c.setAuthority("n1", spec)
		}, "FOREIGN_METADATA"},
		{"unknown source", &antlerv1.RestoreRequest{Source: "n2/metalogger"}, func(*testCluster) {}, "NO_SOURCE"},
		{"witness as target", &antlerv1.RestoreRequest{Source: "n3/metalogger", Target: "n3"}, func(*testCluster) {}, "BAD_FIELD"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.serve("", 5)
			c.node("n3").metalogger(t, 90)
			tc.prepare(c)

			_, err := restoreCall(t, c, tc.request)
			require.Error(t, err)
			require.Equal(t, tc.reason, reasonOf(t, err), err)
			require.Empty(t, c.node("n1").authority.calls)
		})
	}
}

// A replica that failed the startup check is unmounted, and may be the only copy left.
func TestRestoreFromFailedReplica(t *testing.T) {
	c := newCluster(t)
	c.serve("", 5)

	n2 := c.node("n2")
	n2.metadata.Backups = []string{t.TempDir()}
	n2.writeMetadata(t, filepath.Join(n2.metadata.Backups[0], "replica-7-80"), "metadata.mfs.back", 80)
	n2.metadata.aside = files.Source{Name: "n2/backup-replica-7-80"}

	_, err := restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n2/replica", Target: "n2"})
	require.Equal(t, "NO_SOURCE", reasonOf(t, err), "the replica has not failed yet")

	c.failN2()

	reply, err := antlerv1.NewMetadataServiceClient(c.dial("n1", c.files.Reader)).ListSources(t.Context(), &antlerv1.ListSourcesRequest{})
	require.NoError(t, err)
	require.Equal(t, "n2/backup-replica-7-80", reply.Sources[0].Name)

	i := slices.IndexFunc(reply.Sources, func(s *antlerv1.MetadataSource) bool { return s.Name == "n2/replica" })
	require.Contains(t, reply.Sources[i].Problem, "failed to start from it: "+tooOldReason)
	require.False(t, reply.Sources[i].Current)

	plan, err := restoreCall(t, c, &antlerv1.RestoreRequest{Source: "n2/replica", Target: "n2"})
	require.NoError(t, err)
	require.Equal(t, "n2/replica", plan.Plan.Source.Name)
	require.EqualValues(t, 80, plan.Plan.Source.Version)
	require.Equal(t, reply.Sources[0].Time.AsTime(), plan.Plan.Source.Time.AsTime())
}
