package moosefs

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"antler/api/resources"
	"antler/services/mfs/protocol"
	"antler/services/volume"
)

const testVolumeID = "6f1f5f0e-8b1c-4d0a-9c39-0a2f4b1d7e11"

// fakeContainers reports a container as running for as long as its spec exists. It creates a plain directory in place
// of the mount.
type fakeContainers struct{}

func (fakeContainers) Name() string { return "containers.Controller" }

func (fakeContainers) Inputs() []controller.Input {
	return []controller.Input{{Namespace: resources.Namespace, Type: resources.ContainerSpecType, Kind: controller.InputWeak}}
}

func (fakeContainers) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ContainerStatusType, Kind: controller.OutputExclusive}}
}

func (fakeContainers) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		}

		r.StartTrackingOutputs()

		specs, err := safe.ReaderListAll[*resources.ContainerSpec](ctx, r)
		if err != nil {
			return err
		}

		for spec := range specs.All() {
			err = os.MkdirAll(spec.TypedSpec().Mounts[0].Source, 0o755)
			if err != nil {
				return err
			}

			err = safe.WriterModify(ctx, r, resources.NewContainerStatus(spec.Metadata().ID()), func(s *resources.ContainerStatus) error {
				s.TypedSpec().Running = true

				return nil
			})
			if err != nil {
				return err
			}
		}

		err = safe.CleanupOutputs[*resources.ContainerStatus](ctx, r)
		if err != nil {
			return err
		}
	}
}

// mountFixture is a VolumeMounts with a fake master that returns sessions.
type mountFixture struct {
	*VolumeMounts

	sessions []protocol.SessionRoot
	verify   error
}

func newMountFixture(t *testing.T) (context.Context, *mountFixture) {
	t.Helper()

	dir := t.TempDir()
	ctx, st := startControllers(t,
		&VolumeMountController{Dir: dir + "/mounts"}, fakeContainers{},
		&MountStatusController{Prober: fakeProber{}, VolumeDir: dir + "/mounts"})

	b := &mountFixture{}
	b.VolumeMounts = NewVolumeMounts(VolumeMounts{
		State: st, Dir: dir + "/mounts", Records: dir + "/records", Logs: dir, Self: netip.MustParseAddr("10.0.0.1"),
		Sessions: func(context.Context) ([]protocol.SessionRoot, error) { return b.sessions, nil },
		Verify:   func(*os.File) error { return b.verify }, Release: os.RemoveAll,
	})
	b.sessions = []protocol.SessionRoot{b.session("10.0.0.1", "/volumes/db/data")}

	return ctx, b
}

// session returns a session for the mount of testVolumeID.
func (b *mountFixture) session(address, root string) protocol.SessionRoot {
	return protocol.SessionRoot{
		Session: protocol.Session{Address: netip.MustParseAddr(address), Connected: true, Path: filepath.Join(b.Dir, testVolumeID)}, Root: root,
	}
}

func TestVolumeMountLifecycle(t *testing.T) {
	ctx, b := newMountFixture(t)
	options := []string{"mfscachemode=DIRECT", "mfsnoxattrs"}

	for range 2 {
		require.NoError(t, b.Ensure(ctx, "db", testVolumeID, options), "idempotent")
	}

	rtestutils.AssertResource(ctx, t, b.State, "mfsvolume-"+testVolumeID, func(c *resources.ContainerSpec, assert *assert.Assertions) {
		spec, path := c.TypedSpec(), filepath.Join(b.Dir, testVolumeID)
		assert.Equal([]string{"/usr/bin/mfsmount", "-f", path}, spec.Args)
		assert.Equal([]resources.ContainerMount{{Source: path, Destination: path, Shared: true}}, spec.Mounts)
		assert.True(strings.HasSuffix(spec.Files[mountConfig].Content, "\nmfssubfolder=/volumes/db/data\nmfswritecachesize=32\nmfscachemode=DIRECT\nmfsnoxattrs\n"))
		assert.Contains(spec.Files[mountConfig].Content, "mfspassword=client-secret\n", "without the admin flag")
		assert.False(spec.RestartOnChange, "a pod has files open")
	})
	rtestutils.AssertResource(ctx, t, b.State, "mfsvolume-"+testVolumeID, func(s *resources.MountStatus, assert *assert.Assertions) {
		assert.Equal(resources.MountStatusSpec{Path: filepath.Join(b.Dir, testVolumeID), Volume: "db", Mounted: true, Alive: true}, *s.TypedSpec())
	})

	root, err := b.Open(ctx, "db", testVolumeID)
	require.NoError(t, err)
	require.NoError(t, root.Close())

	require.ErrorIs(t, b.Ensure(ctx, "db", testVolumeID, nil), volume.ErrPrecondition, "the options of a running mount must not change")
	require.ErrorIs(t, b.Ensure(ctx, "other", testVolumeID, options), volume.ErrPrecondition)

	require.NoError(t, os.WriteFile(filepath.Join(b.Logs, "mfsvolume-"+testVolumeID+".log"), nil, 0o600))

	for range 2 {
		require.NoError(t, b.Remove(ctx, testVolumeID), "idempotent")
	}

	for _, dir := range []string{b.Dir, b.Records} {
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, entries)
	}

	require.NoFileExists(t, filepath.Join(b.Logs, "mfsvolume-"+testVolumeID+".log"))
	rtestutils.AssertNoResource[*resources.ContainerStatus](ctx, t, b.State, "mfsvolume-"+testVolumeID)
}

// After a restart of antlerd, a mount is requested again with the same options. After a reboot there are no records.
func TestVolumeMountsAreRestored(t *testing.T) {
	ctx, before := newMountFixture(t)
	require.NoError(t, before.Ensure(ctx, "db", testVolumeID, []string{"mfscachemode=NO"}))
	require.NoError(t, os.WriteFile(filepath.Join(before.Records, "."+testVolumeID), []byte("{"), 0o600), "temporary file of an interrupted write")

	ctx, after := newMountFixture(t)
	after.Records = before.Records
	require.NoError(t, after.Restore(ctx))
	rtestutils.AssertResource(ctx, t, after.State, "mfsvolume-"+testVolumeID, func(c *resources.ContainerSpec, assert *assert.Assertions) {
		assert.Contains(c.TypedSpec().Files[mountConfig].Content, "mfssubfolder=/volumes/db/data\nmfswritecachesize=32\nmfscachemode=NO\n")
	})

	ctx, rebooted := newMountFixture(t)
	require.NoError(t, rebooted.Restore(ctx))
	rtestutils.AssertNoResource[*resources.VolumeMountSpec](ctx, t, rebooted.State, testVolumeID)
	_, err := rebooted.Open(ctx, "db", testVolumeID)
	require.ErrorIs(t, err, volume.ErrUnavailable)
	require.ErrorContains(t, err, "stage it first")
}

func TestRestoreContinuesPastDamagedRecords(t *testing.T) {
	ctx, b := newMountFixture(t)
	require.NoError(t, os.Mkdir(b.Records, 0o700))

	for name, content := range map[string]string{
		"aaaa": "{", "bbbb": `{"volume":"../outside"}`, "BBBB": `{"volume":"db"}`, testVolumeID: `{"volume":"db"}`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(b.Records, name), []byte(content), 0o600))
	}

	err := b.Restore(ctx)
	require.ErrorContains(t, err, "aaaa")
	require.ErrorContains(t, err, "bbbb")
	require.ErrorContains(t, err, "BBBB")
	rtestutils.AssertResources(ctx, t, b.State, []resource.ID{testVolumeID}, func(*resources.VolumeMountSpec, *assert.Assertions) {})
}

// Open requires that this mount's own session is rooted at the volume's data directory.
func TestOpenChecksSessionRoot(t *testing.T) {
	ctx, b := newMountFixture(t)
	require.NoError(t, b.Ensure(ctx, "db", testVolumeID, nil))

	gone, elsewhere := b.session("10.0.0.1", "/volumes/db/data"), b.session("10.0.0.2", "/volumes/db/data")
	gone.Connected = false
	another := b.session("10.0.0.1", "/volumes/db/data")
	another.Path = filepath.Join(b.Dir, "another")

	for name, c := range map[string]struct {
		sessions []protocol.SessionRoot
		verify   error
		want     error
	}{
		"no session":                 {want: volume.ErrUnavailable},
		"not connected":              {sessions: []protocol.SessionRoot{gone}, want: volume.ErrUnavailable},
		"session of another node":    {sessions: []protocol.SessionRoot{elsewhere}, want: volume.ErrUnavailable},
		"session of another mount":   {sessions: []protocol.SessionRoot{another}, want: volume.ErrUnavailable},
		"another volume":             {sessions: []protocol.SessionRoot{b.session("10.0.0.1", "/volumes/dc/data")}, want: volume.ErrPrecondition},
		"MooseFS root":               {sessions: []protocol.SessionRoot{b.session("10.0.0.1", "/")}, want: volume.ErrPrecondition},
		"deleted":                    {sessions: []protocol.SessionRoot{b.session("10.0.0.1", "/volumes/.archive/db/data")}, want: volume.ErrPrecondition},
		"not mounted":                {sessions: b.sessions, verify: volume.ErrUnavailable, want: volume.ErrUnavailable},
		"valid session among others": {sessions: append([]protocol.SessionRoot{gone, elsewhere}, b.sessions...)},
	} {
		t.Run(name, func(t *testing.T) {
			checked := *b
			mounts := *b.VolumeMounts
			mounts.Sessions = func(context.Context) ([]protocol.SessionRoot, error) { return c.sessions, nil }
			mounts.Verify = func(*os.File) error { return c.verify }
			checked.VolumeMounts = &mounts

			root, err := checked.Open(ctx, "db", testVolumeID)
			require.ErrorIs(t, err, c.want)

			if c.want == nil {
				require.NoError(t, root.Close())
			}
		})
	}

	b.Sessions = func(context.Context) ([]protocol.SessionRoot, error) { return nil, errors.New("no route to host") }
	_, err := b.Open(ctx, "db", testVolumeID)
	require.ErrorIs(t, err, volume.ErrUnavailable)
}

// Open does not follow a symlink at the mount point.
func TestOpenRejectsSymlinkAtMountPoint(t *testing.T) {
	ctx, b := newMountFixture(t)
	require.NoError(t, b.Ensure(ctx, "db", testVolumeID, nil))

	// Swap atomically, because the fake container controller recreates a missing directory.
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(t.TempDir(), link))
	require.NoError(t, unix.Renameat2(unix.AT_FDCWD, link, unix.AT_FDCWD, filepath.Join(b.Dir, testVolumeID), unix.RENAME_EXCHANGE))

	_, err := b.Open(ctx, "db", testVolumeID)
	require.ErrorIs(t, err, volume.ErrPrecondition)
}

// A name or ID must not expand to several path components, or to another line of mfsmount's configuration.
func TestVolumeMountsRejectUnsafeNames(t *testing.T) {
	ctx, b := newMountFixture(t)

	for _, unsafeName := range []string{
		"", ".", "..", "../..", "/", "/etc", "a/b", "a\nmfsmeta", "a,mfsmeta", "a b", "-rf", ".hidden", "a\x00b", strings.Repeat("a", volume.MaxName+1), "a..b",
	} {
		require.ErrorIs(t, b.Ensure(ctx, unsafeName, testVolumeID, nil), volume.ErrInvalid, unsafeName)
		require.ErrorIs(t, b.Ensure(ctx, "db", unsafeName, nil), volume.ErrInvalid, unsafeName)
		require.ErrorIs(t, b.Remove(ctx, unsafeName), volume.ErrInvalid, unsafeName)

		_, err := b.Open(ctx, unsafeName, testVolumeID)
		require.ErrorIs(t, err, volume.ErrInvalid, unsafeName)
		_, err = b.Open(ctx, "db", unsafeName)
		require.ErrorIs(t, err, volume.ErrInvalid, unsafeName)
	}

	rtestutils.AssertNoResource[*resources.VolumeMountSpec](ctx, t, b.State, testVolumeID)
	require.NoDirExists(t, b.Records)
	require.NoDirExists(t, b.Dir)
}

// The record stays while the volume is still mounted, so that a restarted antlerd knows about it.
func TestFailedRemovalKeepsRecord(t *testing.T) {
	ctx, b := newMountFixture(t)
	require.NoError(t, b.Ensure(ctx, "db", testVolumeID, nil))

	b.Release = func(string) error { return errors.New("fuse.mfs is still mounted") }
	require.ErrorContains(t, b.Remove(ctx, testVolumeID), "still mounted")
	require.FileExists(t, filepath.Join(b.Records, testVolumeID))

	b.Release = os.RemoveAll
	require.NoError(t, b.Remove(ctx, testVolumeID))
	require.NoFileExists(t, filepath.Join(b.Records, testVolumeID))
}

// Waiting for a mount to appear or disappear times out with ErrUnavailable.
func TestVolumeMountWaitsTimeOut(t *testing.T) {
	ctx, st := startControllers(t)
	m := NewVolumeMounts(VolumeMounts{State: st, Dir: t.TempDir(), Records: t.TempDir()})

	status := resources.NewMountStatus(VolumeMountContainer(testVolumeID))
	status.TypedSpec().Error = "no connection to a master"
	require.NoError(t, st.Create(ctx, status))

	short, cancel := context.WithTimeout(ctx, 0)
	defer cancel()

	err := m.await(short, "db", testVolumeID)
	require.ErrorIs(t, err, volume.ErrUnavailable)
	require.ErrorIs(t, err, context.DeadlineExceeded)

	require.NoError(t, st.Create(ctx, resources.NewVolumeMountSpec(testVolumeID)))
	require.ErrorIs(t, m.Remove(short, testVolumeID), volume.ErrUnavailable)
}
