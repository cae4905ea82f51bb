package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
)

// mountDirectory stages and publishes a persistent volume with these attributes at a pod's
// path.
func mountDirectory(t *testing.T, n *Node, handle, pod string, m mode, attributes map[string]string) error {
	t.Helper()

	staging := filepath.Join(n.Kubelet, "staging-"+handle)

	_, err := n.NodeStageVolume(t.Context(), &csi.NodeStageVolumeRequest{
		VolumeId: handle, StagingTargetPath: staging, VolumeCapability: capability(m), VolumeContext: attributes,
	})
	if err != nil {
		return err
	}

	_, err = n.NodePublishVolume(t.Context(), &csi.NodePublishVolumeRequest{
		VolumeId: handle, StagingTargetPath: staging, TargetPath: filepath.Join(n.Kubelet, pod), VolumeCapability: capability(m), VolumeContext: attributes,
	})

	return err
}

func TestADirectoryIsShownWhereItIs(t *testing.T) {
	b := newFixture(t)
	at := filepath.Join(b.root, "exports", "data")
	require.NoError(t, os.MkdirAll(at, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(at, "f"), []byte("precious"), 0o600))

	attributes := map[string]string{"path": "/exports/data", "storage.kubernetes.io/csiProvisionerIdentity": "x"}

	for range 2 {
		require.NoError(t, mountDirectory(t, b.n1, "shop-data", "a", rwx, attributes), "idempotent")
	}

	require.NoError(t, mountDirectory(t, b.n1, "blog-data", "b", rwx, attributes), "two persistent volumes may show one directory")
	require.Len(t, b.mounter.mounts, 4)

	for _, m := range b.mounter.mounts {
		require.Equal(t, "/exports/data", m.Root)
	}

	stats, err := b.n1.NodeGetVolumeStats(t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: "shop-data", VolumePath: filepath.Join(b.n1.Kubelet, "a")})
	require.NoError(t, err)
	require.Len(t, stats.GetUsage(), 1, "it has no quota")
	require.EqualValues(t, 8, stats.GetUsage()[0].GetUsed())
	require.Zero(t, stats.GetUsage()[0].GetTotal())

	requireCode(t, codes.FailedPrecondition, mountDirectory(t, b.n1, "alone", "c", rwop, attributes))

	for handle, pod := range map[string]string{"shop-data": "a", "blog-data": "b", "alone": "c"} {
		require.NoError(t, unpublish(t, b.n1, handle, pod))

		_, err := b.n1.NodeUnstageVolume(t.Context(), &csi.NodeUnstageVolumeRequest{VolumeId: handle, StagingTargetPath: filepath.Join(b.n1.Kubelet, "staging-"+handle)})
		require.NoError(t, err)
	}

	require.Empty(t, b.mounter.mounts)

	_, err = b.controller.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: "shop-data"})
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(at, "f"), "nobody deletes it")
}

// Nothing but a directory that is there, elsewhere than the volumes, and by its one name.
func TestDirectoriesDontEscape(t *testing.T) {
	b := newFixture(t)
	volume := b.create(t, "pvc-1", nil)
	outside := t.TempDir()

	require.NoError(t, os.MkdirAll(filepath.Join(b.root, "exports", "data"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(b.root, "exports", "file"), nil, 0o600))
	require.NoError(t, os.Symlink(outside, filepath.Join(b.root, "exports", "link")))
	require.NoError(t, os.Symlink("../volumes", filepath.Join(b.root, "exports", "inside")))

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
		requireCode(t, want, mountDirectory(t, b.n1, "data", "a", rwx, map[string]string{"path": path}), path)
	}

	good := map[string]string{"path": "/exports/data"}
	require.ErrorContains(t, mountDirectory(t, b.n1, volume, "a", rwx, good), "give it another volumeHandle")

	good["mountMode"] = "volume"
	require.ErrorContains(t, mountDirectory(t, b.n1, "data", "a", rwx, good), "leave out mountMode")

	b.verifyErr = os.ErrClosed
	require.Error(t, mountDirectory(t, b.n1, "data", "a", rwx, map[string]string{"path": "/exports/data"}), "MooseFS is not mounted")
	require.Empty(t, b.mounter.mounts)
}
