package csidriver

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

type mode = csi.VolumeCapability_AccessMode_Mode

func stage(t *testing.T, n *NodeServer, handle string, m mode) error {
	t.Helper()

	_, err := n.NodeStageVolume(t.Context(), &csi.NodeStageVolumeRequest{
		VolumeId: handle, StagingTargetPath: filepath.Join(n.KubeletDir, "staging"), VolumeCapability: capability(m),
	})

	return err
}

func publish(t *testing.T, n *NodeServer, handle, pod string, m mode) error {
	t.Helper()

	_, err := n.NodePublishVolume(t.Context(), &csi.NodePublishVolumeRequest{
		VolumeId: handle, StagingTargetPath: filepath.Join(n.KubeletDir, "staging"), TargetPath: filepath.Join(n.KubeletDir, pod),
		VolumeCapability: capability(m),
	})

	return err
}

func unpublish(t *testing.T, n *NodeServer, handle, pod string) error {
	t.Helper()

	_, err := n.NodeUnpublishVolume(t.Context(), &csi.NodeUnpublishVolumeRequest{VolumeId: handle, TargetPath: filepath.Join(n.KubeletDir, pod)})

	return err
}

func unstage(t *testing.T, n *NodeServer, handle string) error {
	t.Helper()

	_, err := n.NodeUnstageVolume(t.Context(), &csi.NodeUnstageVolumeRequest{VolumeId: handle, StagingTargetPath: filepath.Join(n.KubeletDir, "staging")})

	return err
}

func TestAccessModesAcrossNodes(t *testing.T) {
	const multi = csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER

	for name, c := range map[string]struct {
		first, second mode
		want          codes.Code
	}{
		"RWX, RWX":               {rwx, rwx, codes.OK},
		"ROX, ROX":               {rox, rox, codes.OK},
		"RWX, ROX":               {rwx, rox, codes.OK},
		"RWO, RWO":               {rwo, rwo, codes.FailedPrecondition},
		"RWO as sent by kubelet": {multi, multi, codes.FailedPrecondition},
		"RWOP, RWOP":             {rwop, rwop, codes.FailedPrecondition},
		"RWX, RWO":               {rwx, rwo, codes.FailedPrecondition},
		"RWOP, ROX":              {rwop, rox, codes.FailedPrecondition},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			handle := fx.create(t, "pvc-1", nil)

			require.NoError(t, stage(t, fx.n1, handle, c.first))
			requireCode(t, c.want, stage(t, fx.n2, handle, c.second))

			if c.want == codes.OK {
				return
			}

			// The volume follows the pod: n1 unstages it and n2 stages it.
			require.NoError(t, unstage(t, fx.n1, handle))
			require.NoError(t, stage(t, fx.n2, handle, c.second))
			requireCode(t, codes.FailedPrecondition, stage(t, fx.n1, handle, c.first))
		})
	}
}

func TestStageChecksSecret(t *testing.T) {
	fx := newFixture(t)
	fx.n1.Password = "moose"
	handle := fx.create(t, "pvc-1", nil)

	for want, secrets := range map[codes.Code]map[string]string{
		codes.PermissionDenied: {"password": "elk"}, codes.InvalidArgument: {"pasword": "moose"}, codes.OK: {"password": "moose"},
	} {
		_, err := fx.n1.NodeStageVolume(t.Context(), &csi.NodeStageVolumeRequest{
			VolumeId: handle, StagingTargetPath: filepath.Join(fx.n1.KubeletDir, "staging"), VolumeCapability: capability(rwx), Secrets: secrets,
		})
		requireCode(t, want, err)
		require.NotContains(t, status.Convert(err).Message(), "elk")
	}
}

func TestAccessModesOnOneNode(t *testing.T) {
	for m, want := range map[mode]codes.Code{rwo: codes.OK, rwx: codes.OK, rwop: codes.FailedPrecondition} {
		fx := newFixture(t)
		handle := fx.create(t, "pvc-1", nil)

		require.NoError(t, stage(t, fx.n1, handle, m))
		require.NoError(t, publish(t, fx.n1, handle, "pod-1", m))
		require.NoError(t, publish(t, fx.n1, handle, "pod-1", m), "idempotent")
		requireCode(t, want, publish(t, fx.n1, handle, "pod-2", m), m)

		require.NoError(t, unpublish(t, fx.n1, handle, "pod-1"))
		require.NoError(t, unpublish(t, fx.n1, handle, "pod-1"), "idempotent")
		require.NoError(t, publish(t, fx.n1, handle, "pod-2", m))
	}
}

func TestReadOnlyModeMountsReadOnly(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, stage(t, fx.n1, handle, rox))
	require.NoError(t, publish(t, fx.n1, handle, "pod-1", rox))
	require.EqualValues(t, unix.MOUNT_ATTR_RDONLY, fx.mounter.attributes[filepath.Join(fx.n1.KubeletDir, "pod-1")])
}

// The codes are those of the CSI specification's "NodePublishVolume Errors".
func TestPublishErrorCodes(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		fx := newFixture(t)
		handle := fx.create(t, "pvc-1", nil)
		require.NoError(t, stage(t, fx.n1, handle, rwx))

		call := func(staging string, readOnly bool) error {
			_, err := fx.n1.NodePublishVolume(t.Context(), &csi.NodePublishVolumeRequest{
				VolumeId: handle, StagingTargetPath: staging, TargetPath: filepath.Join(fx.n1.KubeletDir, "pod"),
				VolumeCapability: capability(rwx), Readonly: readOnly,
			})

			return err
		}
		staging := filepath.Join(fx.n1.KubeletDir, "staging")

		requireCode(t, codes.FailedPrecondition, call("", readOnly))
		require.NoError(t, call(staging, readOnly))
		requireCode(t, codes.AlreadyExists, call(staging, !readOnly))
		require.NoError(t, call(staging, readOnly), "idempotent")
	}
}

func TestVolumeStatsReportQuota(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, stage(t, fx.n1, handle, rwx))
	require.NoError(t, publish(t, fx.n1, handle, "pod-1", rwx))
	require.NoError(t, os.WriteFile(filepath.Join(fx.dataDir(t, handle), "f"), []byte("12345"), 0o644))

	_, err := fx.controller.ControllerExpandVolume(t.Context(), &csi.ControllerExpandVolumeRequest{VolumeId: handle, CapacityRange: &csi.CapacityRange{RequiredBytes: 2 << 30}})
	require.NoError(t, err)

	path := filepath.Join(fx.n1.KubeletDir, "pod-1")
	stats, err := fx.n1.NodeGetVolumeStats(t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: handle, VolumePath: path})
	require.NoError(t, err)
	require.EqualValues(t, 2<<30, stats.GetUsage()[0].GetTotal())
	require.EqualValues(t, 5, stats.GetUsage()[0].GetUsed())
	require.Len(t, stats.GetUsage(), 1, "no inode usage is reported without an inode limit")

	_, err = fx.controller.ControllerModifyVolume(t.Context(), &csi.ControllerModifyVolumeRequest{VolumeId: handle, MutableParameters: map[string]string{"inodeLimit": "10"}})
	require.NoError(t, err)

	stats, err = fx.n1.NodeGetVolumeStats(t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: handle, VolumePath: path})
	require.NoError(t, err)

	inodes := stats.GetUsage()[1]
	require.Equal(t, csi.VolumeUsage_INODES, inodes.GetUnit())
	require.Equal(t, []int64{10, 1, 9}, []int64{inodes.GetTotal(), inodes.GetUsed(), inodes.GetAvailable()})

	grown, err := fx.n1.NodeExpandVolume(t.Context(), &csi.NodeExpandVolumeRequest{VolumeId: handle, VolumePath: path})
	require.NoError(t, err)
	require.EqualValues(t, 2<<30, grown.GetCapacityBytes())
}

func TestPublishRequiresStage(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	requireCode(t, codes.FailedPrecondition, publish(t, fx.n1, handle, "pod-1", rwo))
	require.Empty(t, fx.mounter.mounts)
}

// A missing or unresponsive mount is an error. The directory below the mount point is never bind-mounted.
func TestBindRequiresLiveMount(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, stage(t, fx.n1, handle, rwo))

	// In this fixture the active node and this node share one mount.
	fx.verifyErr = volume.VerifyMooseFS(open(t, fx.root))
	require.Error(t, fx.verifyErr)

	requireCode(t, codes.Unavailable, publish(t, fx.n1, handle, "pod-1", rwo))
	requireCode(t, codes.Unavailable, stage(t, fx.n1, handle, rwo))
	require.Len(t, fx.mounter.mounts, 1)

	require.NoError(t, unpublish(t, fx.n1, handle, "pod-1"), "unmounting needs no master")

	health, err := fx.n1.NodeGetVolumeHealth(t.Context(), &csi.NodeGetVolumeHealthRequest{VolumeId: handle})
	require.NoError(t, err)
	require.Equal(t, "NotReachable", health.GetVolumeHealth().GetHealthStatuses()[0].GetReason())
}

// A volume that is recreated with the same name does not match the old handle.
func TestStaleHandleDoesNotMatchRecreatedVolume(t *testing.T) {
	fx := newFixture(t)
	old := fx.create(t, "pvc-1", nil)

	_, err := fx.controller.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: old})
	require.NoError(t, err)

	handle := fx.create(t, "pvc-1", nil)
	require.NotEqual(t, old, handle)

	for name, err := range fx.callEachControllerRPC(t, old) {
		switch name {
		case "delete", "unpublish", "deleteSnapshot":
			require.NoError(t, err, name)
		default:
			requireCode(t, codes.NotFound, err, name)
		}
	}

	requireCode(t, codes.NotFound, stage(t, fx.n1, old, rwo))

	_, err = fx.store.Get(t.Context(), "pvc-1")
	require.NoError(t, err)
}

// A failed stage leaves the volume available to other nodes, because kubelet need not unstage it.
func TestFailedStageRemovesAttachment(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	fx.mounter.fail = errors.New("no such mount point")

	requireCode(t, codes.Internal, stage(t, fx.n1, handle, rwo))
	require.NoError(t, stage(t, fx.n2, handle, rwo))
}

// The attachment is removed only after a verified unmount.
func TestFailedUnstageKeepsAttachment(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, stage(t, fx.n1, handle, rwo))

	fx.mounter.fail = errors.New("device or resource busy")
	requireCode(t, codes.Internal, unstage(t, fx.n1, handle))
	requireCode(t, codes.FailedPrecondition, stage(t, fx.n2, handle, rwo))

	fx.mounter.fail = nil
	fx.leaseErr = errors.New("no active node")
	requireCode(t, codes.Unavailable, unstage(t, fx.n1, handle))

	fx.leaseErr = nil
	require.NoError(t, unstage(t, fx.n1, handle), "kubelet retries")
	require.NoError(t, stage(t, fx.n2, handle, rwo))
}

func TestDeleteRejectsAttachedVolume(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, stage(t, fx.n1, handle, rwx))

	_, err := fx.controller.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: handle})
	requireCode(t, codes.FailedPrecondition, err)
	require.ErrorContains(t, err, "the volume is attached to n1")
}

// After mfsmount restarts, a stale bind mount is replaced by one from the new mount.
func TestStaleBindIsReplaced(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, stage(t, fx.n1, handle, rwo))

	fx.mounter.mounts[0].Stale = true

	require.NoError(t, stage(t, fx.n1, handle, rwo))
	require.Len(t, fx.mounter.mounts, 1)
	require.False(t, fx.mounter.mounts[0].Stale)
}

func TestStageKeepsForeignMount(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	foreign := Mount{Path: filepath.Join(fx.n1.KubeletDir, "staging"), Root: "(tmpfs)"}
	fx.mounter.mounts = []Mount{foreign}

	requireCode(t, codes.AlreadyExists, stage(t, fx.n1, handle, rwo))
	require.Equal(t, []Mount{foreign}, fx.mounter.mounts)
	require.NoError(t, stage(t, fx.n2, handle, rwo), "the attachment was rolled back")
}

func TestInFlightRejectsConcurrentOperation(t *testing.T) {
	var f inFlight

	done, err := f.begin("a")
	require.NoError(t, err)

	_, err = f.begin("a")
	require.Equal(t, codes.Aborted, status.Code(err))

	other, err := f.begin("b")
	require.NoError(t, err)
	other()
	done()

	done, err = f.begin("a")
	require.NoError(t, err)
	done()
}
