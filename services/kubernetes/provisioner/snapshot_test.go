package provisioner

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"antler/services/kubernetes/csidriver"
)

func TestSnapshotLifecycle(t *testing.T) {
	for _, class := range []string{"", "moosefs"} {
		fx, objects, monday := newSnapshotFixture(class)

		// The second sync is a no-op.
		require.NoError(t, fx.syncSnapshot(t.Context(), monday))
		require.NoError(t, fx.syncSnapshot(t.Context(), monday))
		require.Equal(t, map[string]string{"snapshot-s1": "snapshot-s1:of:pvc-u1:id"}, fx.driver.snapshots)

		require.Equal(t, tree{
			"boundVolumeSnapshotContentName": "snapcontent-s1", "readyToUse": true,
			"creationTime": time.Unix(1000, 0).UTC().Format(time.RFC3339), "restoreSize": "1073741824",
		}, objects.snapshot()["status"])
		require.Equal(t, []any{"example.com/other", snapshotFinalizer}, metadataOf(objects.snapshot())["finalizers"])
		require.Equal(t, tree{
			"snapshotHandle": "snapshot-s1:of:pvc-u1:id", "creationTime": float64(1000e9), "restoreSize": float64(1 << 30), "readyToUse": true,
		}, objects.content()["status"])

		// The snapshot can be restored through its VolumeSnapshot.
		handle, err := fx.snapshotHandle(t.Context(), "shop", "monday")
		require.NoError(t, err)
		require.Equal(t, "snapshot-s1:of:pvc-u1:id", handle)

		objects.markSnapshotDeleted()
		require.NoError(t, fx.syncSnapshot(t.Context(), monday))
		require.Empty(t, fx.driver.snapshots)
		require.Nil(t, objects.content())
		require.Equal(t, []any{"example.com/other"}, metadataOf(objects.snapshot())["finalizers"])
	}
}

// A node that fails between the steps leaves a snapshot whose handle was never recorded.
func TestSnapshotWithUnrecordedHandleIsDeleted(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("moosefs")

	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	delete(objects.content(), "status")
	delete(objects.snapshot(), "status")

	objects.markSnapshotDeleted()
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Empty(t, fx.driver.snapshots)
	require.Nil(t, objects.content())
}

func TestFailedSnapshotCanBeDeleted(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("moosefs")
	fx.driver.fail = errBadParameter

	require.ErrorIs(t, fx.syncSnapshot(t.Context(), monday), errBadParameter)

	// The VolumeSnapshot can still be deleted once the driver recovers.
	fx.driver.fail = nil
	objects.markSnapshotDeleted()
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.content())
}

// hookedDriver calls a hook before the driver creates a snapshot.
type hookedDriver struct {
	Driver

	beforeCreate func()
}

func (m hookedDriver) CreateSnapshot(ctx context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	m.beforeCreate()

	return m.Driver.CreateSnapshot(ctx, r)
}

// A VolumeSnapshot that is recreated with the same name does not inherit the status of its predecessor.
func TestRecreatedSnapshotGetsNoStaleStatus(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("moosefs")
	fx.Driver = hookedDriver{fx.driver, func() { metadataOf(objects.snapshot())["uid"] = "s2" }}

	require.True(t, apierrors.IsConflict(fx.syncSnapshot(t.Context(), monday)))
	require.Nil(t, objects.snapshot()["status"])
}

// A retained snapshot is deleted with its content if the policy has been changed to Delete.
func TestRetainedSnapshot(t *testing.T) {
	for policy, left := range map[string]int{"Retain": 1, "Delete": 0} {
		fx, objects, monday := newSnapshotFixture("keep")
		content := newPartialObject("VolumeSnapshotContent")
		content.Name = "snapcontent-s1"

		require.NoError(t, fx.syncSnapshot(t.Context(), monday))
		objects.markContentDeleted(content.Name)
		require.NoError(t, fx.syncContent(t.Context(), content))
		require.NotNil(t, objects.content(), "its VolumeSnapshot still exists")
		delete(metadataOf(objects.content()), "deletionTimestamp")

		objects.markSnapshotDeleted()
		require.NoError(t, fx.syncSnapshot(t.Context(), monday))
		require.Equal(t, []any{"example.com/other"}, metadataOf(objects.snapshot())["finalizers"])
		require.NoError(t, fx.syncContent(t.Context(), content))
		require.NotNil(t, objects.content())
		require.Len(t, fx.driver.snapshots, 1)

		delete(objects, ObjectKey{resourceSnapshots, "shop", "monday"})
		objects.content()["spec"].(tree)["deletionPolicy"] = policy
		objects.markContentDeleted(content.Name)
		require.NoError(t, fx.syncContent(t.Context(), content))
		require.Nil(t, objects.content())
		require.Len(t, fx.driver.snapshots, left)
	}
}

// An administrator has pre-provisioned a content for an existing snapshot.
func TestSnapshotBindsPreProvisionedContent(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("")
	preProvision := func(change func(spec tree)) {
		spec := tree{
			"driver": csidriver.DriverName, "deletionPolicy": "Delete", "source": tree{"snapshotHandle": "kept:id"},
			"volumeSnapshotRef": tree{"namespace": "shop", "name": "monday"},
		}
		change(spec)

		objects[ObjectKey{Resource: resourceContents, Name: "by-hand"}] = tree{
			"metadata": tree{"name": "by-hand", "uid": "c1", "resourceVersion": "1", "finalizers": []any{"example.com/other"}}, "spec": spec,
		}
	}
	content := func() tree { return objects[ObjectKey{Resource: resourceContents, Name: "by-hand"}] }

	fx.driver.snapshots["kept"] = "kept:id"
	objects.snapshot()["spec"] = tree{"source": tree{"volumeSnapshotContentName": "by-hand"}}
	require.ErrorContains(t, fx.syncSnapshot(t.Context(), monday), "VolumeSnapshotContent by-hand does not exist yet")

	for reason, change := range map[string]func(tree){
		"is not pre-provisioned for this VolumeSnapshot": func(s tree) { s["volumeSnapshotRef"].(tree)["namespace"] = "else" },
		"an administrator must create one":               func(s tree) { s["volumeSnapshotRef"].(tree)["uid"] = "s0" },
		"spec.source.snapshotHandle":                     func(s tree) { s["source"] = tree{"volumeHandle": "v"} },
		`snapshot "gone:id" not found`:                   func(s tree) { s["source"] = tree{"snapshotHandle": "gone:id"} },
	} {
		preProvision(change)
		require.ErrorContains(t, fx.syncSnapshot(t.Context(), monday), reason)
		require.Contains(t, errorOf(objects.snapshot()), reason)
		require.Nil(t, content()["status"])
	}

	delete(objects.snapshot(), "status")
	preProvision(func(s tree) { s["driver"] = "else" })
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.snapshot()["status"])

	preProvision(func(tree) {})
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Equal(t, true, objects.snapshot()["status"].(tree)["readyToUse"])
	require.Equal(t, "kept:id", content()["status"].(tree)["snapshotHandle"])
	require.Equal(t, []any{"example.com/other", snapshotFinalizer}, metadataOf(content())["finalizers"])

	handle, err := fx.snapshotHandle(t.Context(), "shop", "monday")
	require.NoError(t, err)
	require.Equal(t, "kept:id", handle)

	metadataOf(content())["finalizers"] = []any{snapshotFinalizer}

	objects.markSnapshotDeleted()
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Nil(t, content())
	require.Empty(t, fx.driver.snapshots)
}

func TestForeignSnapshotsAreIgnored(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("other")

	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.content())
	require.Empty(t, fx.driver.snapshots)

	objects.markSnapshotDeleted()
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Equal(t, []any{"example.com/other"}, metadataOf(objects.snapshot())["finalizers"])

	// The content of another VolumeSnapshot is neither used nor deleted.
	fx, objects, monday = newSnapshotFixture("moosefs")
	objects[ObjectKey{Resource: resourceContents, Name: "snapcontent-s1"}] = tree{
		"metadata": tree{"name": "snapcontent-s1"},
		"spec":     tree{"driver": csidriver.DriverName, "deletionPolicy": "Delete", "volumeSnapshotRef": tree{"uid": "s2"}},
		"status":   tree{"snapshotHandle": "theirs"},
	}
	fx.driver.snapshots["theirs"] = "theirs"

	require.ErrorContains(t, fx.syncSnapshot(t.Context(), monday), "was not created for this VolumeSnapshot")
	objects.markSnapshotDeleted()
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Len(t, fx.driver.snapshots, 1)
	require.NotNil(t, objects.content())
}

// A VolumeSnapshot without a class belongs to the driver of the claim's volume.
func TestSnapshotUsesDefaultClass(t *testing.T) {
	fx, objects, monday := newSnapshotFixture("")
	class := ObjectKey{Resource: resourceClasses, Name: "moosefs"}

	// The volume belongs to this driver, which must report that it has no default class.
	delete(metadataOf(objects[class]), "annotations")
	require.ErrorContains(t, fx.syncSnapshot(t.Context(), monday), "spec.volumeSnapshotClassName is empty and driver moosefs.csi.antler has no default VolumeSnapshotClass")
	require.Nil(t, objects.content())

	// The user sets a class. The queue sees only the new generation.
	before := monday.DeepCopy()
	monday.Generation, monday.ResourceVersion = 2, "2"
	require.True(t, inputsChanged(before, monday))

	objects.snapshot()["spec"].(tree)["volumeSnapshotClassName"] = "moosefs"
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Len(t, fx.driver.snapshots, 1)

	// The provisioner's own updates do not trigger a sync.
	before = monday.DeepCopy()
	monday.Finalizers, monday.ResourceVersion = []string{snapshotFinalizer}, "3"
	require.False(t, inputsChanged(before, monday))

	// The volume belongs to another driver, so this driver's default class does not apply.
	fx, objects, monday = newSnapshotFixture("")
	pv := fx.volumes(t)[0]
	pv.Spec.CSI.Driver = "else"
	_, err := fx.api.CoreV1().PersistentVolumes().Update(t.Context(), &pv, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.NoError(t, fx.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.content())
	require.Equal(t, []any{"example.com/other"}, metadataOf(objects.snapshot())["finalizers"])

	// The VolumeSnapshot explicitly names this driver's class.
	objects.snapshot()["spec"].(tree)["volumeSnapshotClassName"] = "moosefs"
	require.ErrorContains(t, fx.syncSnapshot(t.Context(), monday), "has a volume of another driver")
}

// Missing snapshot CRDs are not an error. Missing permission to list them is reported.
func TestCheckSnapshotsReportsForbidden(t *testing.T) {
	statusCode := http.StatusOK

	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "1", r.URL.Query().Get("limit"))
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(statusCode)
		_, _ = io.WriteString(w, `{"apiVersion":"snapshot.storage.k8s.io/v1","kind":"VolumeSnapshotList","items":[]}`)
	}))
	defer api.Close()

	clients, err := Connect(&rest.Config{Host: api.URL}, func() error { return nil })
	require.NoError(t, err)

	logged, logs := observer.New(zap.WarnLevel)
	w := &Runner{Kubeconfig: "/k", Logger: zap.New(logged)}

	for range 2 {
		statusCode = http.StatusForbidden
		require.False(t, w.checkSnapshots(t.Context(), clients))
		require.ErrorContains(t, w.Connection().SnapshotsErr, "API server of kubeconfig /k: list volumesnapshots: ")
		require.Equal(t, 1, logs.Len())
	}

	statusCode = http.StatusNotFound
	require.False(t, w.checkSnapshots(t.Context(), clients))
	require.NoError(t, w.Connection().SnapshotsErr)

	statusCode = http.StatusOK
	require.True(t, w.checkSnapshots(t.Context(), clients))
	require.NoError(t, w.Connection().SnapshotsErr)
	require.Equal(t, 1, logs.Len())
}

func TestRestore(t *testing.T) {
	group := snapshotGroup
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) {
		c.Spec.DataSourceRef = &corev1.TypedObjectReference{APIGroup: &group, Kind: "VolumeSnapshot", Name: "s"}
	})

	for want, change := range map[string]func(snapshot, content tree){
		"":                       func(tree, tree) {},
		"is not ready":           func(s, _ tree) { s["status"].(tree)["readyToUse"] = false },
		"is not bound to":        func(_, c tree) { c["spec"].(tree)["volumeSnapshotRef"] = tree{"uid": "other"} },
		"belongs to driver else": func(_, c tree) { c["spec"].(tree)["driver"] = "else" },
	} {
		snapshot := tree{"metadata": tree{"uid": "s1"}, "status": tree{"readyToUse": true, "boundVolumeSnapshotContentName": "content"}}
		content := tree{
			"spec":   tree{"driver": csidriver.DriverName, "volumeSnapshotRef": tree{"uid": "s1"}},
			"status": tree{"snapshotHandle": "snapshot:id"},
		}
		change(snapshot, content)

		fx := newFixture(claim, newStorageClass(nil))
		fx.Snapshots = fakeSnapshots{
			{resourceSnapshots, "shop", "s"}:              snapshot,
			{Resource: resourceContents, Name: "content"}: content,
		}

		err := fx.syncClaim(t.Context(), claim)
		if want != "" {
			require.ErrorContains(t, err, want)
			require.Empty(t, fx.driver.requests)

			continue
		}

		require.NoError(t, err)
		require.Equal(t, "snapshot:id", fx.driver.requests[0].GetVolumeContentSource().GetSnapshot().GetSnapshotId())
	}
}
