package provisioner

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func withRetainPolicy(c *storagev1.StorageClass) {
	*c.ReclaimPolicy = corev1.PersistentVolumeReclaimRetain
}

func TestReleasedVolumeIsDeleted(t *testing.T) {
	pv := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
	fx := newFixture(pv)

	require.NoError(t, fx.syncVolume(t.Context(), pv))
	require.Equal(t, []string{"pvc-u1:id"}, fx.driver.deleted)
	require.Empty(t, fx.volumes(t))
	require.EqualValues(t, 1, fx.Counts.Deleted.Load())
}

func TestReclaimKeepsAttachedVolume(t *testing.T) {
	pv := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
	fx := newFixture(pv)
	fx.driver.fail = status.Error(codes.FailedPrecondition, "node n1 uses it")

	require.ErrorContains(t, fx.syncVolume(t.Context(), pv), "node n1 uses it")
	require.Len(t, fx.volumes(t), 1)
}

// None of these cases may delete the volume.
func TestReclaimSkipsIneligibleVolumes(t *testing.T) {
	for name, change := range map[string]func(*corev1.PersistentVolume){
		"retained":               func(pv *corev1.PersistentVolume) { retain(pv) },
		"bound":                  func(pv *corev1.PersistentVolume) { pv.Status.Phase = corev1.VolumeBound },
		"failed":                 func(pv *corev1.PersistentVolume) { pv.Status.Phase = corev1.VolumeFailed },
		"statically provisioned": func(pv *corev1.PersistentVolume) { pv.Annotations = nil },
		"another driver":         func(pv *corev1.PersistentVolume) { pv.Spec.CSI.Driver = "other" },
		"already deleted": func(pv *corev1.PersistentVolume) {
			pv.DeletionTimestamp, pv.Finalizers = &metav1.Time{}, []string{"kubernetes.io/pv-protection"}
		},
	} {
		pv := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
		change(pv)
		fx := newFixture(pv)

		if isOurVolume(pv) {
			require.NoError(t, fx.syncVolume(t.Context(), pv), name)
		}

		require.Empty(t, fx.driver.deleted, name)
		require.Len(t, fx.volumes(t), 1, name)
	}
}

func retain(pv *corev1.PersistentVolume) {
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
}

// The informer's cache may be stale, so the reclaim policy is read again before deletion.
func TestReclaimRechecksPolicy(t *testing.T) {
	old := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
	current := old.DeepCopy()
	retain(current)

	fx := newFixture(current)
	require.NoError(t, fx.syncVolume(t.Context(), old))
	require.Empty(t, fx.driver.deleted)
}

func TestFinalizerFollowsReclaimPolicy(t *testing.T) {
	pv := newTestPV(newClaim(nil), newStorageClass(withRetainPolicy), corev1.VolumeBound)
	require.Empty(t, pv.Finalizers)

	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	fx := newFixture(pv)
	require.NoError(t, fx.syncVolume(t.Context(), pv))
	require.Equal(t, []string{volumeFinalizer}, fx.volumes(t)[0].Finalizers)

	pv = &fx.volumes(t)[0]
	retain(pv)
	require.NoError(t, fx.syncVolume(t.Context(), pv))
	require.Empty(t, fx.volumes(t)[0].Finalizers)
}

// withExpansion makes a bound 1 GiB claim request 3 GiB.
func withExpansion(c *corev1.PersistentVolumeClaim) {
	markBound(c)
	c.Spec.Resources.Requests = storageSize("3Gi")
}

func TestExpand(t *testing.T) {
	claim := newClaim(withExpansion)
	fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))

	require.True(t, claimNeedsSync(claim))
	require.NoError(t, fx.syncClaim(t.Context(), claim))

	want := resource.MustParse("3Gi")
	current := fx.claim(t)
	require.True(t, want.Equal(*current.Status.Capacity.Storage()))
	require.True(t, want.Equal(*current.Status.AllocatedResources.Storage()))
	require.Empty(t, current.Status.AllocatedResourceStatuses)
	require.Empty(t, current.Status.Conditions)
	require.True(t, want.Equal(*fx.volumes(t)[0].Spec.Capacity.Storage()))
	require.Contains(t, <-fx.events.Events, "VolumeResizeSuccessful")
	require.False(t, claimNeedsSync(current))
}

func TestExpandMarksInfeasible(t *testing.T) {
	claim := newClaim(withExpansion)
	fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))
	fx.driver.fail = status.Error(codes.OutOfRange, "too large")

	var eventErr eventError

	require.ErrorAs(t, fx.syncClaim(t.Context(), claim), &eventErr)
	require.Equal(t, reasonExpand, eventErr.reason)

	current := fx.claim(t)
	require.Equal(t, corev1.PersistentVolumeClaimControllerResizeInfeasible, current.Status.AllocatedResourceStatuses[corev1.ResourceStorage])
	require.True(t, slices.ContainsFunc(current.Status.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool {
		return c.Type == corev1.PersistentVolumeClaimControllerResizeError && c.Message == "too large"
	}))

	// The user reverts the request to the current size.
	fx.driver.fail = nil
	current.Spec.Resources.Requests = storageSize("1Gi")
	require.True(t, claimNeedsSync(current))
	require.NoError(t, fx.syncClaim(t.Context(), current))
	require.Empty(t, fx.claim(t).Status.AllocatedResourceStatuses)
	require.Empty(t, fx.claim(t).Status.Conditions)
}

func TestExpandRejectsForeignPV(t *testing.T) {
	claim := newClaim(withExpansion)
	pv := newTestPV(claim, newStorageClass(nil), corev1.VolumeBound)
	pv.Spec.ClaimRef.UID = "u9"

	fx := newFixture(claim, pv)
	require.ErrorContains(t, fx.syncClaim(t.Context(), claim), "is not bound to this claim")
	require.Nil(t, fx.claim(t).Status.AllocatedResources)
}
