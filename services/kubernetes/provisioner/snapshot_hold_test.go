package provisioner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"antler/services/kubernetes/csidriver"
)

// errorOf returns the message in an object's status.error, or "".
func errorOf(o tree) string {
	status, _ := o["status"].(tree)
	failure, _ := status["error"].(tree)
	message, _ := failure["message"].(string)

	return message
}

func contentObject() *metav1.PartialObjectMetadata {
	return &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: "snapcontent-s1"}}
}

// addControllerContent adds the content as the snapshot-controller creates it.
func (f fakeSnapshots) addControllerContent(driver string) {
	f[contentKey("snapcontent-s1")] = tree{
		"metadata": tree{"name": "snapcontent-s1", "uid": "c1", "resourceVersion": "1", "finalizers": []any{sidecarFinalizer}},
		"spec": tree{
			"driver": driver, "deletionPolicy": "Delete", "source": tree{"volumeHandle": "pvc-u1:id"},
			"volumeSnapshotRef": tree{"namespace": "shop", "name": "monday", "uid": "s1"},
		},
	}
}

// addRestoringClaim adds a pending claim whose source is the fixture's VolumeSnapshot.
func (fx *fixture) addRestoringClaim(t *testing.T, change func(*corev1.PersistentVolumeClaim)) *corev1.PersistentVolumeClaim {
	t.Helper()

	claim := newClaim(func(c *corev1.PersistentVolumeClaim) {
		c.Name, c.UID = "restored", "u2"
		c.Spec.DataSourceRef = &corev1.TypedObjectReference{APIGroup: new(snapshotGroup), Kind: "VolumeSnapshot", Name: "monday"}
		change(c)
	})
	require.NoError(t, fx.api.Tracker().Add(claim))

	return claim
}

func TestContentOfSnapshotController(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("moosefs")
	objects.addControllerContent(csidriver.DriverName)

	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Equal(t, []any{sidecarFinalizer, snapshotFinalizer}, metadataOf(objects.content())["finalizers"])

	objects.markSnapshotDeleted()
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.content())
	require.Empty(t, fx.driver.snapshots)
}

// The controller has deleted the content, and keeps the VolumeSnapshot until the content's driver has finalized it.
func TestOnlyOwnContentsAreFinalized(t *testing.T) {
	for driver, finalized := range map[string]bool{csidriver.DriverName: true, "else": false} {
		fx, objects, monday := newSnapshotFixture("moosefs")
		objects.addControllerContent(driver)
		objects.markSnapshotDeleted()
		objects.markContentDeleted("snapcontent-s1")

		require.NoError(t, fx.syncContent(t.Context(), contentObject()))
		require.Equal(t, finalized, objects.content() == nil, driver)
		require.NoError(t, fx.syncSnapshot(t.Context(), monday))
		require.Equal(t, finalized, objects.content() == nil, driver)
	}
}

func TestPendingClaimHoldsSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*corev1.PersistentVolumeClaim)
		held   bool
	}{
		"pending":                 {func(*corev1.PersistentVolumeClaim) {}, true},
		"bound":                   {markBound, false},
		"deleted":                 {func(c *corev1.PersistentVolumeClaim) { c.DeletionTimestamp = new(metav1.Unix(1, 0)) }, false},
		"in another namespace":    {func(c *corev1.PersistentVolumeClaim) { c.Namespace = "else" }, false},
		"of another snapshot":     {func(c *corev1.PersistentVolumeClaim) { c.Spec.DataSourceRef.Name = "friday" }, false},
		"of a foreign namesake":   {func(c *corev1.PersistentVolumeClaim) { c.Spec.DataSourceRef.Namespace = new("else") }, false},
		"of another kind of data": {func(c *corev1.PersistentVolumeClaim) { c.Spec.DataSourceRef.APIGroup = nil }, false},
	} {
		t.Run(name, func(t *testing.T) {
			fx, objects, monday := newSnapshotFixture("moosefs")
			require.NoError(t, fx.syncSnapshot(t.Context(), monday))

			claim := fx.addRestoringClaim(t, c.change)
			objects.markSnapshotDeleted()

			if c.held {
				require.ErrorIs(t, fx.syncSnapshot(t.Context(), monday), errWaiting)
				objects.markContentDeleted("snapcontent-s1")
				require.ErrorIs(t, fx.syncContent(t.Context(), contentObject()), errWaiting)
				require.Len(t, fx.driver.snapshots, 1)

				require.NoError(t, fx.syncClaim(t.Context(), claim))
				require.Equal(t, fx.driver.snapshots["snapshot-s1"], fx.driver.requests[0].GetVolumeContentSource().GetSnapshot().GetSnapshotId())

				markBound(claim)
				_, err := fx.api.CoreV1().PersistentVolumeClaims("shop").Update(t.Context(), claim, metav1.UpdateOptions{})
				require.NoError(t, err)
			}

			require.NoError(t, fx.syncSnapshot(t.Context(), monday))
			require.Empty(t, fx.driver.snapshots)
		})
	}
}

func TestHeldSnapshotIsStillTaken(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("moosefs")
	objects.addControllerContent(csidriver.DriverName)
	claim := fx.addRestoringClaim(t, func(*corev1.PersistentVolumeClaim) {})
	objects.markSnapshotDeleted()

	require.ErrorIs(t, fx.syncSnapshot(t.Context(), monday), errWaiting)
	require.NoError(t, fx.syncClaim(t.Context(), claim))
}

func TestSnapshotErrorIsRecordedAndCleared(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("moosefs")
	fx.driver.fail = errBadParameter

	require.Error(t, fx.syncSnapshot(t.Context(), monday))
	require.Equal(t, errorPrefix+errorMessage(errBadParameter), errorOf(objects.snapshot()))
	require.Equal(t, errorOf(objects.snapshot()), errorOf(objects.content()))

	version := metadataOf(objects.snapshot())["resourceVersion"]
	require.Error(t, fx.syncSnapshot(t.Context(), monday))
	require.Equal(t, version, metadataOf(objects.snapshot())["resourceVersion"], "the same error is written once")

	fx.driver.fail = nil
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Empty(t, errorOf(objects.snapshot()))
	require.Empty(t, errorOf(objects.content()))

	// A missing class may be another driver's.
	fx, objects, monday = newSnapshotFixture("missing")
	objects.snapshot()["status"] = tree{"error": tree{"message": "the controller's"}}
	require.Error(t, fx.syncSnapshot(t.Context(), monday))
	require.Equal(t, "the controller's", errorOf(objects.snapshot()))
}

func TestSnapshotOfDeletedClaim(t *testing.T) {
	requested := time.Unix(1000, 0)

	for name, c := range map[string]struct {
		released         time.Duration
		recreated, taken bool
	}{
		"deleted in the same second": {0, false, true},
		"deleted and recreated":      {time.Second, true, true},
		"deleted before the request": {-time.Second, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			fx, objects, monday := newSnapshotFixture("moosefs")
			metadataOf(objects.snapshot())["creationTimestamp"] = requested.UTC().Format(time.RFC3339)

			pv := &fx.volumes(t)[0]
			pv.Status = corev1.PersistentVolumeStatus{Phase: corev1.VolumeReleased, LastPhaseTransitionTime: new(metav1.NewTime(requested.Add(c.released)))}
			_, err := fx.api.CoreV1().PersistentVolumes().Update(t.Context(), pv, metav1.UpdateOptions{})
			require.NoError(t, err)
			require.NoError(t, fx.api.CoreV1().PersistentVolumeClaims("shop").Delete(t.Context(), "db", metav1.DeleteOptions{}))

			if c.recreated {
				claim := newClaim(func(c *corev1.PersistentVolumeClaim) { c.UID, c.CreationTimestamp = "u0", metav1.Unix(1002, 0) })
				markBound(claim)

				newer := newTestPV(claim, newStorageClass(nil), corev1.VolumeBound)
				newer.CreationTimestamp = claim.CreationTimestamp

				require.NoError(t, fx.api.Tracker().Add(claim))
				require.NoError(t, fx.api.Tracker().Add(newer))
			}

			if c.taken {
				require.ErrorIs(t, fx.syncVolume(t.Context(), pv), errWaiting)
				require.Empty(t, fx.driver.deleted)
				require.NoError(t, fx.syncSnapshot(t.Context(), monday))
				require.Equal(t, "snapshot-s1:of:pvc-u1:id", fx.driver.snapshots["snapshot-s1"])
			} else {
				require.ErrorContains(t, fx.syncSnapshot(t.Context(), monday), "get claim shop/db")
			}

			require.NoError(t, fx.syncVolume(t.Context(), pv))
			require.Equal(t, []string{"pvc-u1:id"}, fx.driver.deleted)
		})
	}
}

func TestFailedGetNamesPersistentVolume(t *testing.T) {
	pv := newTestPV(newClaim(nil), newStorageClass(nil), corev1.VolumeReleased)
	fx := newFixture(pv)
	fx.api.PrependReactor("get", "persistentvolumes", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, &corev1.PersistentVolume{}, errNoLease
	})

	require.ErrorContains(t, fx.syncVolume(t.Context(), pv), "get persistent volume pvc-u1: ")
}
