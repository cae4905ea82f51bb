package csidriver

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"antler/services/volume"
)

// pod requests one volume as kubelet does, with the settings of its persistent volume.
type pod struct {
	*testing.T

	node    *NodeServer
	handle  string
	context map[string]string
	flags   []string
}

func (p pod) stage() error {
	_, err := p.node.NodeStageVolume(p.Context(), &csi.NodeStageVolumeRequest{
		VolumeId: p.handle, StagingTargetPath: filepath.Join(p.node.KubeletDir, "staging"),
		VolumeCapability: capability(rwo, p.flags...), VolumeContext: p.context,
	})

	return err
}

func (p pod) publish() error {
	_, err := p.node.NodePublishVolume(p.Context(), &csi.NodePublishVolumeRequest{
		VolumeId: p.handle, StagingTargetPath: filepath.Join(p.node.KubeletDir, "staging"), TargetPath: filepath.Join(p.node.KubeletDir, "pod"),
		VolumeCapability: capability(rwo, p.flags...), VolumeContext: p.context,
	})

	return err
}

func (fx *fixture) volumeMounts() map[string][]string {
	return fx.n1.VolumeMounts.(*fakeVolumeMounts).options
}

// createPerVolume creates a volume with mountMode "volume".
func (fx *fixture) createPerVolume(t *testing.T, flags ...string) pod {
	t.Helper()

	created, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
		Name: "pvc-1", VolumeCapabilities: []*csi.VolumeCapability{capability(rwo, flags...)},
		Parameters: map[string]string{"mountMode": "volume"},
	})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"mountMode": "volume"}, created.GetVolume().GetVolumeContext())

	return pod{t, fx.n1, created.GetVolume().GetVolumeId(), created.GetVolume().GetVolumeContext(), flags}
}

func TestVolumeMountLifecycle(t *testing.T) {
	fx := newFixture(t)
	p := fx.createPerVolume(t, "noexec", "mfscachemode=DIRECT", "mfsnoxattrs")

	for range 2 {
		require.NoError(t, p.stage(), "idempotent")
		require.NoError(t, p.publish(), "idempotent")
	}

	require.Equal(t, map[string][]string{p.handle: {"mfscachemode=DIRECT", "mfsnoxattrs"}}, fx.volumeMounts())
	require.Len(t, fx.mounter.mounts, 2)
	require.False(t, fx.mounter.mounts[0].PerVolume, "kubelet would not unstage a per-volume mount")
	require.True(t, fx.mounter.mounts[1].PerVolume)
	require.EqualValues(t, unix.MOUNT_ATTR_NOEXEC, fx.mounter.attributes[filepath.Join(fx.n1.KubeletDir, "pod")])

	// The mount is not removed while a pod uses it.
	requireCode(t, codes.FailedPrecondition, unstage(t, fx.n1, p.handle))
	require.Len(t, fx.volumeMounts(), 1)

	require.NoError(t, unpublish(t, fx.n1, p.handle, "pod"))
	require.NoError(t, unstage(t, fx.n1, p.handle))
	require.NoError(t, unstage(t, fx.n1, p.handle), "idempotent")
	require.Empty(t, fx.volumeMounts())
	require.NoError(t, stage(t, fx.n2, p.handle, rwo), "the volume is detached")
}

// The node-wide mount is the default.
func TestSharedMountIsTheDefault(t *testing.T) {
	for _, context := range []map[string]string{nil, {"mountMode": "shared"}, {"csi.storage.k8s.io/pod.name": "db"}} {
		fx := newFixture(t)
		p := pod{T: t, node: fx.n1, handle: fx.create(t, "pvc-1", nil), context: context}
		require.NoError(t, p.stage())
		require.NoError(t, p.publish())
		require.Empty(t, fx.volumeMounts())
		require.False(t, fx.mounter.mounts[1].PerVolume)
	}
}

// Nothing is bind-mounted until the per-volume mount is alive and verified. A non-retryable error removes the
// attachment.
func TestBindRequiresLiveVolumeMount(t *testing.T) {
	for name, c := range map[string]struct {
		ensure, open error
		want, second codes.Code
	}{
		"not ready":         {ensure: volume.ErrUnavailable, want: codes.Unavailable, second: codes.FailedPrecondition},
		"unresponsive":      {open: volume.ErrUnavailable, want: codes.Unavailable, second: codes.FailedPrecondition},
		"different options": {ensure: volume.ErrPrecondition, want: codes.FailedPrecondition, second: codes.OK},
		"wrong volume":      {open: volume.ErrPrecondition, want: codes.FailedPrecondition, second: codes.OK},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			p := fx.createPerVolume(t)
			fx.n1.VolumeMounts.(*fakeVolumeMounts).ensure, fx.n1.VolumeMounts.(*fakeVolumeMounts).open = c.ensure, c.open

			requireCode(t, c.want, p.stage())
			require.Empty(t, fx.mounter.mounts)
			requireCode(t, c.second, stage(t, fx.n2, p.handle, rwo))

			if c.second == codes.OK {
				require.Empty(t, fx.volumeMounts())
			}
		})
	}
}

// If the mount died after staging, publish fails rather than recreate it, and the volume health reports it.
func TestPublishDoesNotRecreateVolumeMount(t *testing.T) {
	fx := newFixture(t)
	p := fx.createPerVolume(t)
	require.NoError(t, p.stage())
	require.NoError(t, p.publish())
	clear(fx.volumeMounts())

	requireCode(t, codes.Unavailable, p.publish())
	require.Len(t, fx.mounter.mounts, 2)
	require.Empty(t, fx.volumeMounts())

	health, err := fx.n1.NodeGetVolumeHealth(t.Context(), &csi.NodeGetVolumeHealthRequest{VolumeId: p.handle})
	require.NoError(t, err)
	require.Equal(t, "NotReachable", health.GetVolumeHealth().GetHealthStatuses()[0].GetReason())
}

// The attachment is removed only after the per-volume mount is verified to be gone.
func TestFailedVolumeUnmountKeepsAttachment(t *testing.T) {
	fx := newFixture(t)
	p := fx.createPerVolume(t)
	require.NoError(t, p.stage())

	fx.n1.VolumeMounts.(*fakeVolumeMounts).remove = volume.ErrUnavailable
	requireCode(t, codes.Unavailable, unstage(t, fx.n1, p.handle))
	requireCode(t, codes.FailedPrecondition, stage(t, fx.n2, p.handle, rwo))

	fx.n1.VolumeMounts.(*fakeVolumeMounts).remove = nil
	require.NoError(t, unstage(t, fx.n1, p.handle))
	require.NoError(t, stage(t, fx.n2, p.handle, rwo))
}

func TestStageRejectsMountModeConflict(t *testing.T) {
	fx := newFixture(t)
	p := fx.createPerVolume(t)
	require.NoError(t, stage(t, fx.n1, p.handle, rwo))
	require.NoError(t, publish(t, fx.n1, p.handle, "other", rwo))
	requireCode(t, codes.AlreadyExists, p.stage())
	require.Len(t, fx.mounter.mounts, 2)
	require.False(t, fx.mounter.mounts[1].PerVolume)
}

// Removing an orphaned attachment also removes the per-volume mount. If kubelet needed that mount, it would have
// staged the volume.
func TestOrphanedVolumeMountIsRemoved(t *testing.T) {
	fx := newFixture(t)
	p := fx.createPerVolume(t)
	require.NoError(t, p.stage())
	fx.mounter.mounts = nil

	o := &OrphanCollector{Node: fx.n1, Volumes: fx.controller}
	require.NoError(t, o.Collect(t.Context()))
	require.Len(t, fx.volumeMounts(), 1, "one pass without a mount is not enough")
	require.NoError(t, o.Collect(t.Context()))
	require.Empty(t, fx.volumeMounts())
	require.NoError(t, stage(t, fx.n2, p.handle, rwo))
}

// No RPC lets a mount option inject settings into mfsmount's configuration. The error names the option and lists the
// supported ones.
func TestUnsafeMountOptionsAreRejected(t *testing.T) {
	fx := newFixture(t)
	p := fx.createPerVolume(t)
	before := listTree(t, fx.root)

	for _, input := range []string{
		"mfssubfolder=/", "mfsmaster=10.0.0.9", "mfspassword=x", "mfspassfile=/etc/shadow", "mfscfgfile=/etc/shadow", "mfsbind=10.0.0.9",
		"mfsmeta", "mfsdev", "mfssuid", "mfsfsyncmintime=60", "mfsioretries=1", "mfstimeout=1", "mfsdebug", "nonempty", "suid", "dev", "bind", "remount",
		"-S /", "-o mfssubfolder=/", "", "=", "mfscachemode", "mfscachemode=", "mfscachemode=auto", "mfscachemode=AUTO\nmfssubfolder=/",
		"mfscachemode=AUTO,mfssubfolder=/", "mfsattrcacheto=1\nmfsmeta", "mfsattrcacheto=-1", "mfsattrcacheto=NaN", "mfsattrcacheto=inf", "mfsattrcacheto=1e3",
		"mfsattrcacheto=0x1p3", "mfsattrcacheto=99999999", "mfsattrcacheto=", "mfswritecachesize=0", "mfswritecachesize=15", "mfswritecachesize=2049",
		"mfswritecachesize=+16", "mfswritecachesize=16 ", "mfsnoxattrs=1", "mfsnoxattrs\nmfsmeta", " mfsnoxattrs", "../../x", "/etc",
	} {
		p.flags = []string{input}

		_, created := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
			Name: "pvc-2", VolumeCapabilities: []*csi.VolumeCapability{capability(rwo, input)}, Parameters: map[string]string{"mountMode": "volume"},
		})

		for call, err := range map[string]error{"create": created, "stage": p.stage(), "publish": p.publish()} {
			requireCode(t, codes.InvalidArgument, err, call, input)
			require.ErrorContains(t, err, "mount_flags[0]")
		}
	}

	p.flags = []string{"mfsdebug"}
	require.ErrorContains(t, p.stage(), `"mfsdebug" is not supported: use noatime, nodev, nodiratime, noexec, nosuid, relatime, ro, rw, mfsattrcacheto, mfscachemode`)

	p.flags = []string{"mfscachemode=NO", "mfscachemode=AUTO"}
	require.ErrorContains(t, p.stage(), "mount_flags[1]: mfscachemode is specified twice")

	p.context, p.flags = nil, []string{"mfscachemode=NO"}
	require.ErrorContains(t, p.stage(), `"mfscachemode" is an mfsmount option, but the volume uses the node-wide mount`)

	require.Empty(t, fx.volumeMounts())
	require.Equal(t, before, listTree(t, fx.root))
}

// Neither volume attributes nor a handle staged with them can escape the volumes directory.
func TestUnsafeVolumeAttributesAreRejected(t *testing.T) {
	fx := newFixture(t)
	p := fx.createPerVolume(t)

	for _, input := range append(unsafeNames("/tmp"), "", "VOLUME", "volume ", "shared,volume") {
		p.context = map[string]string{"mountMode": input}
		requireCode(t, codes.InvalidArgument, p.stage(), input)
		requireCode(t, codes.InvalidArgument, p.publish(), input)

		_, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
			Name: "pvc-2", VolumeCapabilities: []*csi.VolumeCapability{capability(rwo)}, Parameters: p.context,
		})
		requireCode(t, codes.InvalidArgument, err, input)

		q := pod{T: t, node: fx.n1, handle: input + ":6f1f5f0e-8b1c-4d0a-9c39-0a2f4b1d7e11", context: map[string]string{"mountMode": "volume"}}
		require.Error(t, q.stage(), input)
		require.Error(t, q.publish(), input)
	}

	p.context = map[string]string{"mountmode": "volume"}
	require.ErrorContains(t, p.stage(), "volume_context.mountmode: unknown or empty attribute")
	require.Empty(t, fx.volumeMounts())
	require.Empty(t, fx.mounter.mounts)
}

// The mount mode is stored in the persistent volume, so a VolumeAttributesClass cannot change it.
func TestMountModeIsImmutable(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)

	_, err := fx.controller.ControllerModifyVolume(t.Context(), &csi.ControllerModifyVolumeRequest{
		VolumeId: handle, MutableParameters: map[string]string{"mountMode": "volume"},
	})
	requireCode(t, codes.InvalidArgument, err)
	require.ErrorContains(t, err, "set it in the StorageClass")
}

// An accepted option is a known one and forms a single line of mfsmount's configuration.
func FuzzOptions(f *testing.F) {
	for name := range mfsOptions() {
		for _, value := range []string{"", "=", "=1", "=AUTO", "=16", "=0.5\n"} {
			f.Add(name + value)
		}
	}

	f.Fuzz(func(t *testing.T, option string) {
		_, mfs, err := parseOptions("f", []string{option}, MountVolume)
		if err != nil || len(mfs) == 0 {
			return
		}

		known := slices.ContainsFunc(slices.Collect(maps.Keys(mfsOptions())), func(name string) bool {
			rest, found := strings.CutPrefix(mfs[0], name)

			return found && (rest == "" || rest[0] == '=')
		})
		if !known || slices.ContainsFunc([]byte(mfs[0]), func(c byte) bool { return c <= ' ' || c == ',' || c == '/' || c > 'z' }) {
			t.Fatalf("%q was accepted as %q", option, mfs)
		}
	})
}
