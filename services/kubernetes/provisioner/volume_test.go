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
	b := newFixture(pv)

	require.NoError(t, b.syncVolume(t.Context(), pv))
	require.Equal(t, []string{"pvc-u1:id"}, b.driver.deleted)
	require.Empty(t, b.volumes(t))
	require.EqualValues(t, 1, b.Counts.Deleted.Load())
}

func TestVolumeThatIsInUseIsNotDeleted(t *testing.T) {
	pv := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
	b := newFixture(pv)
	b.driver.fail = status.Error(codes.FailedPrecondition, "node n1 uses it")

	require.ErrorContains(t, b.syncVolume(t.Context(), pv), "node n1 uses it")
	require.Len(t, b.volumes(t), 1)
}

// None of these may cost a volume.
func TestVolumesThatStay(t *testing.T) {
	for name, change := range map[string]func(*corev1.PersistentVolume){
		"retained":        func(pv *corev1.PersistentVolume) { retain(pv) },
		"bound":           func(pv *corev1.PersistentVolume) { pv.Status.Phase = corev1.VolumeBound },
		"failed":          func(pv *corev1.PersistentVolume) { pv.Status.Phase = corev1.VolumeFailed },
		"made by hand":    func(pv *corev1.PersistentVolume) { pv.Annotations = nil },
		"of other driver": func(pv *corev1.PersistentVolume) { pv.Spec.CSI.Driver = "other" },
		"deleted already": func(pv *corev1.PersistentVolume) {
			pv.DeletionTimestamp, pv.Finalizers = &metav1.Time{}, []string{"kubernetes.io/pv-protection"}
		},
	} {
		pv := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
		change(pv)
		b := newFixture(pv)

		if isOurVolume(pv) {
			require.NoError(t, b.syncVolume(t.Context(), pv), name)
		}

		require.Empty(t, b.driver.deleted, name)
		require.Len(t, b.volumes(t), 1, name)
	}
}

func retain(pv *corev1.PersistentVolume) {
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
}

// What the informer says may be old: the policy is asked for once more.
func TestPolicyChangedInTheLastMoment(t *testing.T) {
	old := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
	current := old.DeepCopy()
	retain(current)

	b := newFixture(current)
	require.NoError(t, b.syncVolume(t.Context(), old))
	require.Empty(t, b.driver.deleted)
}

func TestFinalizerFollowsThePolicy(t *testing.T) {
	pv := newTestPV(newClaim(nil), newStorageClass(withRetainPolicy), corev1.VolumeBound)
	require.Empty(t, pv.Finalizers)

	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	b := newFixture(pv)
	require.NoError(t, b.syncVolume(t.Context(), pv))
	require.Equal(t, []string{volumeFinalizer}, b.volumes(t)[0].Finalizers)

	pv = &b.volumes(t)[0]
	retain(pv)
	require.NoError(t, b.syncVolume(t.Context(), pv))
	require.Empty(t, b.volumes(t)[0].Finalizers)
}

// withExpansion is a claim of 1 GiB that asks for 3.
func withExpansion(c *corev1.PersistentVolumeClaim) {
	markBound(c)
	c.Spec.Resources.Requests = storageSize("3Gi")
}

func TestExpand(t *testing.T) {
	claim := newClaim(withExpansion)
	b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))

	require.True(t, claimNeedsSync(claim))
	require.NoError(t, b.syncClaim(t.Context(), claim))

	want := resource.MustParse("3Gi")
	current := b.claim(t)
	require.True(t, want.Equal(*current.Status.Capacity.Storage()))
	require.True(t, want.Equal(*current.Status.AllocatedResources.Storage()))
	require.Empty(t, current.Status.AllocatedResourceStatuses)
	require.Empty(t, current.Status.Conditions)
	require.True(t, want.Equal(*b.volumes(t)[0].Spec.Capacity.Storage()))
	require.Contains(t, <-b.events.Events, "VolumeResizeSuccessful")
	require.False(t, claimNeedsSync(current))
}

func TestExpansionThatCannotBe(t *testing.T) {
	claim := newClaim(withExpansion)
	b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))
	b.driver.fail = status.Error(codes.OutOfRange, "too large")

	var eventErr eventError

	require.ErrorAs(t, b.syncClaim(t.Context(), claim), &eventErr)
	require.Equal(t, reasonExpand, eventErr.reason)

	current := b.claim(t)
	require.Equal(t, corev1.PersistentVolumeClaimControllerResizeInfeasible, current.Status.AllocatedResourceStatuses[corev1.ResourceStorage])
	require.True(t, slices.ContainsFunc(current.Status.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool {
		return c.Type == corev1.PersistentVolumeClaimControllerResizeError && c.Message == "too large"
	}))

	// Whoever asked for too much asks for what there is again.
	b.driver.fail = nil
	current.Spec.Resources.Requests = storageSize("1Gi")
	require.True(t, claimNeedsSync(current))
	require.NoError(t, b.syncClaim(t.Context(), current))
	require.Empty(t, b.claim(t).Status.AllocatedResourceStatuses)
	require.Empty(t, b.claim(t).Status.Conditions)
}

func TestExpansionOfSomebodyElsesVolume(t *testing.T) {
	claim := newClaim(withExpansion)
	pv := newTestPV(claim, newStorageClass(nil), corev1.VolumeBound)
	pv.Spec.ClaimRef.UID = "u9"

	b := newFixture(claim, pv)
	require.ErrorContains(t, b.syncClaim(t.Context(), claim), "is not bound to this claim")
	require.Nil(t, b.claim(t).Status.AllocatedResources)
}
