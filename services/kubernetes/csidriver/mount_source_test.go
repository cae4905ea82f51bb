package csidriver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
)

// mountDirectory stages a persistent volume with the given attributes and publishes it at a pod's path.
func mountDirectory(t *testing.T, n *NodeServer, handle, pod string, m mode, attributes map[string]string) error {
	t.Helper()

	staging := filepath.Join(n.KubeletDir, "staging-"+handle)

	_, err := n.NodeStageVolume(t.Context(), &csi.NodeStageVolumeRequest{
		VolumeId: handle, StagingTargetPath: staging, VolumeCapability: capability(m), VolumeContext: attributes,
	})
	if err != nil {
		return err
	}

	_, err = n.NodePublishVolume(t.Context(), &csi.NodePublishVolumeRequest{
		VolumeId: handle, StagingTargetPath: staging, TargetPath: filepath.Join(n.KubeletDir, pod), VolumeCapability: capability(m), VolumeContext: attributes,
	})

	return err
}

func TestDirectoryIsMountedInPlace(t *testing.T) {
	fx := newFixture(t)
	at := filepath.Join(fx.root, "exports", "data")
	require.NoError(t, os.MkdirAll(at, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(at, "f"), []byte("precious"), 0o600))

	attributes := map[string]string{"path": "/exports/data", "storage.kubernetes.io/csiProvisionerIdentity": "x"}

	for range 2 {
		require.NoError(t, mountDirectory(t, fx.n1, "shop-data", "a", rwx, attributes), "idempotent")
	}

	require.NoError(t, mountDirectory(t, fx.n1, "blog-data", "b", rwx, attributes), "two persistent volumes may mount the same directory")
	require.Len(t, fx.mounter.mounts, 4)

	for _, m := range fx.mounter.mounts {
		require.Equal(t, "/exports/data", m.Root)
	}

	stats, err := fx.n1.NodeGetVolumeStats(t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: "shop-data", VolumePath: filepath.Join(fx.n1.KubeletDir, "a")})
	require.NoError(t, err)
	require.Len(t, stats.GetUsage(), 1, "the directory has no quota")
	require.EqualValues(t, 8, stats.GetUsage()[0].GetUsed())
	require.Zero(t, stats.GetUsage()[0].GetTotal())

	requireCode(t, codes.FailedPrecondition, mountDirectory(t, fx.n1, "alone", "c", rwop, attributes))

	for handle, pod := range map[string]string{"shop-data": "a", "blog-data": "b", "alone": "c"} {
		require.NoError(t, unpublish(t, fx.n1, handle, pod))

		_, err := fx.n1.NodeUnstageVolume(t.Context(), &csi.NodeUnstageVolumeRequest{VolumeId: handle, StagingTargetPath: filepath.Join(fx.n1.KubeletDir, "staging-"+handle)})
		require.NoError(t, err)
	}

	require.Empty(t, fx.mounter.mounts)

	_, err = fx.controller.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: "shop-data"})
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(at, "f"), "the driver never deletes the directory")
}

// The path must be the canonical path of an existing directory outside the volumes.
func TestDirectoryRejectsUnsafePaths(t *testing.T) {
	fx := newFixture(t)
	volume := fx.create(t, "pvc-1", nil)
	outside := t.TempDir()

	require.NoError(t, os.MkdirAll(filepath.Join(fx.root, "exports", "data"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(fx.root, "exports", "file"), nil, 0o600))
	require.NoError(t, os.Symlink(outside, filepath.Join(fx.root, "exports", "link")))
	require.NoError(t, os.Symlink("../volumes", filepath.Join(fx.root, "exports", "inside")))

	for path, want := range map[string]codes.Code{
		"": codes.InvalidArgument, "/": codes.InvalidArgument, ".": codes.InvalidArgument, "exports/data": codes.InvalidArgument,
		"/exports/data/": codes.InvalidArgument, "/exports//data": codes.InvalidArgument, "/exports/./data": codes.InvalidArgument,
		"/exports/../volumes": codes.InvalidArgument, "/..": codes.InvalidArgument, "/exports/data\x00": codes.InvalidArgument,
		"/volumes": codes.InvalidArgument, "/volumes/pvc-1/data": codes.InvalidArgument, "/volumes/.archive": codes.InvalidArgument,
		strings.Repeat("/a", 3000): codes.InvalidArgument,
		"/exports/none":            codes.NotFound, outside: codes.NotFound,
		"/exports/file": codes.FailedPrecondition, "/exports/link": codes.FailedPrecondition,
		"/exports/inside": codes.FailedPrecondition, "/exports/inside/pvc-1/data": codes.FailedPrecondition,
	} {
		requireCode(t, want, mountDirectory(t, fx.n1, "data", "a", rwx, map[string]string{"path": path}), path)
	}

	good := map[string]string{"path": "/exports/data"}
	require.ErrorContains(t, mountDirectory(t, fx.n1, volume, "a", rwx, good), "use a different volumeHandle")

	good["mountMode"] = "volume"
	require.ErrorContains(t, mountDirectory(t, fx.n1, "data", "a", rwx, good), "remove mountMode")

	fx.verifyErr = os.ErrClosed
	require.Error(t, mountDirectory(t, fx.n1, "data", "a", rwx, map[string]string{"path": "/exports/data"}), "MooseFS is not mounted")
	require.Empty(t, fx.mounter.mounts)
}
