//go:build controlplane

package provisioner

import (
	"os"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"antler/services/kubernetes/csidriver"
)

const snapshotGroup = "snapshot.storage.k8s.io"

// snapshot starts without the VolumeSnapshot CRDs. The provisioner must notice when they are installed.
func (k *testCase) snapshot() {
	crds := os.Getenv("ANTLER_CRDS")
	require.NotEmpty(k, crds, "ANTLER_CRDS is not set: run `make test-provisioner`")
	require.NoError(k, k.InstallSnapshotCRDs(k.ctx, crds))
	require.NoError(k, k.CreateSnapshotClass(k.ctx, "moosefs", csidriver.DriverName, "Delete"))
	require.NoError(k, k.CreateSnapshotClass(k.ctx, "others", "else.csi", "Delete"))

	k.createClaim(k.newClaim("source", "moosefs"))

	_, pv := k.awaitBound("source")
	file := filepath.Join(k.dataDir(pv), "f")
	require.NoError(k, os.WriteFile(file, []byte("one"), 0o600))

	begin := time.Now()

	require.NoError(k, k.CreateSnapshot(k.ctx, "s", "moosefs", "source"))

	content, err := k.AwaitSnapshot(k.ctx, "s")
	require.NoError(k, err)
	require.Equal(k, pv.Spec.CSI.VolumeHandle, content.Spec.Source.VolumeHandle)
	require.True(k, content.Status.ReadyToUse)

	k.result.Figures["ready_ms"] = time.Since(begin).Milliseconds()

	require.NoError(k, os.WriteFile(file, []byte("two"), 0o600))

	group := snapshotGroup
	claim := k.newClaim("restored", "moosefs")
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: &group, Kind: "VolumeSnapshot", Name: "s"}
	k.createClaim(claim)

	_, to := k.awaitBound("restored")
	restored, err := os.ReadFile(filepath.Join(k.dataDir(to), "f"))
	require.NoError(k, err)
	require.Equal(k, "one", string(restored))

	// Request a second snapshot, so that any leftovers of the first would show.
	require.NoError(k, k.CreateSnapshot(k.ctx, "wrong", "moosefs", "no-such-claim"))
	k.awaitEvent("wrong", "SnapshotFailed", "no-such-claim")
	require.NoError(k, k.Admin.RESTClient().Delete().AbsPath("/apis", snapshotGroup, "v1/namespaces", namespace, "volumesnapshots/wrong").Do(k.ctx).Error())
	require.NoError(k, k.RemoveSnapshot(k.ctx, "s"))

	left, err := k.n1.store.ListSnapshots(k.ctx)
	require.NoError(k, err)
	require.Empty(k, left)

	k.deleteClaim("restored")
	k.deleteClaim("source")
}

// snapshotRetained keeps a snapshot after its Kubernetes objects are deleted, and then imports it again.
func (k *testCase) snapshotRetained() {
	require.NoError(k, k.CreateSnapshotClass(k.ctx, "keep", csidriver.DriverName, "Retain"))
	k.createClaim(k.newClaim("source", "moosefs"))

	_, pv := k.awaitBound("source")
	require.NoError(k, os.WriteFile(filepath.Join(k.dataDir(pv), "f"), []byte("one"), 0o600))
	require.NoError(k, k.CreateSnapshot(k.ctx, "kept", "keep", "source"))

	content, err := k.AwaitSnapshot(k.ctx, "kept")
	require.NoError(k, err)
	require.NoError(k, k.RemoveRetained(k.ctx, "kept"))
	k.deleteClaim("source")

	require.NoError(k, k.CreateStaticSnapshot(k.ctx, "again", csidriver.DriverName, content.Status.SnapshotHandle))

	_, err = k.AwaitSnapshot(k.ctx, "again")
	require.NoError(k, err)

	group := snapshotGroup
	claim := k.newClaim("restored", "moosefs")
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: &group, Kind: "VolumeSnapshot", Name: "again"}
	k.createClaim(claim)

	_, to := k.awaitBound("restored")
	restored, err := os.ReadFile(filepath.Join(k.dataDir(to), "f"))
	require.NoError(k, err)
	require.Equal(k, "one", string(restored))

	// This time the policy is Delete.
	require.NoError(k, k.RemoveSnapshot(k.ctx, "again"))

	left, err := k.n1.store.ListSnapshots(k.ctx)
	require.NoError(k, err)
	require.Empty(k, left)

	k.deleteClaim("restored")
}
