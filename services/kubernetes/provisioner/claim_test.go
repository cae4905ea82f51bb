package provisioner

import (
	"slices"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"antler/services/kubernetes/csidriver"
)

func TestProvisionCreatesPV(t *testing.T) {
	claim := newClaim(nil)
	fx := newFixture(claim, newStorageClass(nil))

	require.NoError(t, fx.syncClaim(t.Context(), claim))

	pvs := fx.volumes(t)
	require.Len(t, pvs, 1)

	pv := pvs[0]
	require.Equal(t, "pvc-u1", pv.Name)
	require.Equal(t, []string{volumeFinalizer}, pv.Finalizers)
	require.Equal(t, csidriver.DriverName, pv.Annotations[annotationProvisionedBy])
	require.Equal(t, &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: "shop", Name: "db", UID: "u1"}, pv.Spec.ClaimRef)
	require.Equal(t, corev1.PersistentVolumeReclaimDelete, pv.Spec.PersistentVolumeReclaimPolicy)
	require.Equal(t, []string{"noatime"}, pv.Spec.MountOptions)
	require.Equal(t, "moosefs", pv.Spec.StorageClassName)
	require.EqualValues(t, 1<<30, pv.Spec.Capacity.Storage().Value())
	require.Equal(t, "pvc-u1:id", pv.Spec.CSI.VolumeHandle)
	require.Equal(t, csidriver.TopologyKey, pv.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions[0].Key)

	request := fx.driver.requests[0]
	require.Equal(t, "pvc-u1", request.GetName())
	require.Equal(t, map[string]string{
		"copies": "2", parameterClaim: "db", parameterNamespace: "shop", parameterVolume: "pvc-u1",
	}, request.GetParameters())
	require.Len(t, request.GetVolumeCapabilities(), 2)

	require.Empty(t, fx.claim(t).Finalizers)
	require.Contains(t, <-fx.events.Events, "ProvisioningSucceeded")
	require.EqualValues(t, 1, fx.Counts.Provisioned.Load())
}

func TestPVListsMostPermissiveAccessModeFirst(t *testing.T) {
	for _, modes := range [][]corev1.PersistentVolumeAccessMode{
		{corev1.ReadWriteMany, corev1.ReadWriteOnce},
		{corev1.ReadWriteOnce, corev1.ReadOnlyMany},
		{corev1.ReadWriteMany, corev1.ReadWriteOnce, corev1.ReadOnlyMany},
		{corev1.ReadWriteOncePod},
	} {
		claim := newClaim(func(c *corev1.PersistentVolumeClaim) {
			c.Spec.AccessModes = slices.Clone(modes)
			slices.Reverse(c.Spec.AccessModes)
		})
		asked := slices.Clone(claim.Spec.AccessModes)

		require.Equal(t, modes, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound).Spec.AccessModes)
		require.Equal(t, asked, claim.Spec.AccessModes, "the cached claim must not be modified")
	}
}

// A second provisioner that knows nothing of the first creates no duplicates.
func TestProvisionIsIdempotent(t *testing.T) {
	claim := newClaim(nil)
	fx := newFixture(claim, newStorageClass(nil))

	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Len(t, fx.volumes(t), 1)
	require.Len(t, fx.driver.volumes, 1)
	require.Empty(t, fx.claim(t).Finalizers)
	require.EqualValues(t, 1, fx.Counts.Provisioned.Load())
	require.Len(t, fx.events.Events, 1)
}

func TestProvisionIgnoresUnrelatedClaims(t *testing.T) {
	for name, change := range map[string]func(*corev1.PersistentVolumeClaim){
		"another provisioner": func(c *corev1.PersistentVolumeClaim) { c.Annotations[annotationProvisioner] = "other" },
		"bound":               markBound,
		"being deleted": func(c *corev1.PersistentVolumeClaim) {
			c.DeletionTimestamp = &metav1.Time{}
			c.Finalizers = []string{"other"}
		},
	} {
		claim := newClaim(change)
		fx := newFixture(claim, newStorageClass(nil))

		require.NoError(t, fx.syncClaim(t.Context(), claim), name)
		require.Empty(t, fx.driver.requests, name)
		require.Empty(t, fx.api.Actions(), name)
	}
}

func TestProvisionRejectsInvalidClaims(t *testing.T) {
	group := snapshotGroup
	other := "elsewhere"

	for want, c := range map[string]struct {
		class *storagev1.StorageClass
		claim func(*corev1.PersistentVolumeClaim)
		fail  error
	}{
		"copies in 1..9":               {class: newStorageClass(nil), fail: errBadParameter},
		`StorageClass "moosefs"`:       {},
		"its provisioner is now other": {class: newStorageClass(func(c *storagev1.StorageClass) { c.Provisioner = "other" })},
		"claim.spec.selector":          {class: newStorageClass(nil), claim: func(c *corev1.PersistentVolumeClaim) { c.Spec.Selector = &metav1.LabelSelector{} }},
		"kind Backup is not supported": {class: newStorageClass(nil), claim: func(c *corev1.PersistentVolumeClaim) {
			c.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: &group, Kind: "Backup", Name: "s"}
		}},
		"cannot copy from another namespace": {class: newStorageClass(nil), claim: func(c *corev1.PersistentVolumeClaim) {
			c.Spec.DataSourceRef = &corev1.TypedObjectReference{Kind: "PersistentVolumeClaim", Name: "s", Namespace: &other}
		}},
	} {
		claim := newClaim(c.claim)
		objects := []runtime.Object{claim}

		if c.class != nil {
			objects = append(objects, c.class)
		}

		fx := newFixture(objects...)
		fx.driver.fail = c.fail

		require.ErrorContains(t, fx.syncClaim(t.Context(), claim), want)
		require.Empty(t, fx.volumes(t), want)
		require.Empty(t, fx.claim(t).Finalizers, want)
	}
}

// If MooseFS does not respond, the volume may have been created anyway, so the claim keeps its finalizer.
func TestInterruptedProvisionDoesNotLeakVolume(t *testing.T) {
	claim := newClaim(nil)
	fx := newFixture(claim, newStorageClass(nil))
	fx.driver.fail = status.Error(codes.Unavailable, "MooseFS does not answer")

	require.Error(t, fx.syncClaim(t.Context(), claim))
	require.Equal(t, []string{claimFinalizer}, fx.claim(t).Finalizers)

	// The volume is created, but creating the persistent volume fails.
	fx.driver.fail = nil
	fx.api.PrependReactor("create", "persistentvolumes", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewInternalError(errNoLease)
	})
	require.Error(t, fx.syncClaim(t.Context(), claim))
	require.Len(t, fx.driver.volumes, 1)

	// The next provisioner finds that the claim was deleted in the meantime.
	claim = fx.claim(t)
	claim.DeletionTimestamp = &metav1.Time{}
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Empty(t, fx.driver.volumes)
	require.Equal(t, []string{"pvc-u1:id"}, fx.driver.deleted)
	require.Empty(t, fx.claim(t).Finalizers)
}

// Once the persistent volume exists, its reclaim policy decides whether the volume is deleted.
func TestFinalizeClaimKeepsVolumeWithPV(t *testing.T) {
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) { markBound(c); c.Finalizers = []string{claimFinalizer} })
	fx := newFixture(claim, newStorageClass(nil), newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))
	fx.driver.volumes["pvc-u1"] = &csi.Volume{VolumeId: "pvc-u1:id"}

	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Empty(t, fx.claim(t).Finalizers)
	require.Empty(t, fx.driver.deleted)
}

func TestProvisionRejectsForeignPV(t *testing.T) {
	claim := newClaim(nil)
	fx := newFixture(claim, newStorageClass(nil), &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-u1"}})

	require.ErrorContains(t, fx.syncClaim(t.Context(), claim), "was not provisioned for this claim")
	require.Equal(t, []string{claimFinalizer}, fx.claim(t).Finalizers)
}

func TestWaitForFirstConsumer(t *testing.T) {
	class := newStorageClass(func(c *storagev1.StorageClass) { *c.VolumeBindingMode = storagev1.VolumeBindingWaitForFirstConsumer })
	chosen := func(node string) func(*corev1.PersistentVolumeClaim) {
		return func(c *corev1.PersistentVolumeClaim) { c.Annotations[annotationSelectedNode] = node }
	}
	member := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{csidriver.TopologyKey: "cluster-1"}}}
	foreign := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "x1"}}

	claim := newClaim(nil)
	fx := newFixture(claim, class, member, foreign)
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Empty(t, fx.volumes(t), "no node is selected yet")

	for _, node := range []string{"x1", "gone"} {
		claim = newClaim(chosen(node))
		fx = newFixture(claim, class, member, foreign)
		require.ErrorContains(t, fx.syncClaim(t.Context(), claim), "rescheduling requested")
		require.NotContains(t, fx.claim(t).Annotations, annotationSelectedNode)
	}

	claim = newClaim(chosen("n1"))
	fx = newFixture(claim, class, member, foreign)
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Len(t, fx.volumes(t), 1)
}

func TestClone(t *testing.T) {
	from := newClaim(func(c *corev1.PersistentVolumeClaim) { c.Name, c.UID = "old", "u0"; markBound(c) })
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) {
		c.Spec.DataSourceRef = &corev1.TypedObjectReference{Kind: "PersistentVolumeClaim", Name: "old"}
	})

	fx := newFixture(claim, from, newStorageClass(nil), newTestPV(from, newStorageClass(nil), corev1.VolumeBound))
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Equal(t, "pvc-u0:id", fx.driver.requests[0].GetVolumeContentSource().GetVolume().GetVolumeId())

	// A claim that pretends to be bound to another user's volume cannot be cloned.
	pv := newTestPV(from, newStorageClass(nil), corev1.VolumeBound)
	pv.Spec.ClaimRef.UID = "u9"
	fx = newFixture(claim, from, newStorageClass(nil), pv)
	require.ErrorContains(t, fx.syncClaim(t.Context(), claim), "is not bound to claim shop/old")
	require.Empty(t, fx.driver.requests)
}

func TestAttributesClass(t *testing.T) {
	name := "fast"
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeAttributesClassName = &name })
	attributes := &storagev1.VolumeAttributesClass{
		ObjectMeta: metav1.ObjectMeta{Name: name}, DriverName: csidriver.DriverName, Parameters: map[string]string{"trashTime": "2h"},
	}

	fx := newFixture(claim, newStorageClass(nil), attributes)
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Equal(t, map[string]string{"trashTime": "2h"}, fx.driver.requests[0].GetMutableParameters())
	require.Equal(t, &name, fx.volumes(t)[0].Spec.VolumeAttributesClassName)
}

func TestDefaultTrashTimeYieldsToParameter(t *testing.T) {
	for want, parameters := range map[string]map[string]string{"0s": nil, "2h": {"trashTime": "2h"}} {
		claim, class := newClaim(nil), newStorageClass(nil)
		class.Annotations, class.Parameters = map[string]string{"moosefs.csi.antler/default-trash-time": "0s"}, parameters

		fx := newFixture(claim, class)
		require.NoError(t, fx.syncClaim(t.Context(), claim))
		require.Equal(t, want, fx.driver.requests[0].GetParameters()["trashTime"])
	}
}
