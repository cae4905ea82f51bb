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

	"antler/services/kubernetes"
)

func TestSnapshotIsTakenAndDeleted(t *testing.T) {
	for _, class := range []string{"", "moosefs"} {
		b, objects, monday := newSnapshotFixture(class)

		// The second time nothing is left to do.
		require.NoError(t, b.syncSnapshot(t.Context(), monday))
		require.NoError(t, b.syncSnapshot(t.Context(), monday))
		require.Equal(t, map[string]string{"snapshot-s1": "snapshot-s1:of:pvc-u1:id"}, b.driver.snapshots)

		require.Equal(t, tree{
			"boundVolumeSnapshotContentName": "snapcontent-s1", "readyToUse": true,
			"creationTime": time.Unix(1000, 0).UTC().Format(time.RFC3339), "restoreSize": "1073741824",
		}, objects.snapshot()["status"])
		require.Equal(t, []any{"somebody/else", snapshotFinalizer}, metadataOf(objects.snapshot())["finalizers"])
		require.Equal(t, tree{
			"snapshotHandle": "snapshot-s1:of:pvc-u1:id", "creationTime": float64(1000e9), "restoreSize": float64(1 << 30), "readyToUse": true,
		}, objects.content()["status"])

		// It can be restored, and by nobody else.
		handle, err := b.snapshotHandle(t.Context(), "shop", "monday")
		require.NoError(t, err)
		require.Equal(t, "snapshot-s1:of:pvc-u1:id", handle)

		objects.markSnapshotDeleted()
		require.NoError(t, b.syncSnapshot(t.Context(), monday))
		require.Empty(t, b.driver.snapshots)
		require.Nil(t, objects.content())
		require.Equal(t, []any{"somebody/else"}, metadataOf(objects.snapshot())["finalizers"])
	}
}

// A node that went down in between leaves a snapshot that no handle tells of.
func TestSnapshotWithoutItsHandleIsDeleted(t *testing.T) {
	b, objects, monday := newSnapshotFixture("moosefs")

	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	delete(objects.content(), "status")
	delete(objects.snapshot(), "status")

	objects.markSnapshotDeleted()
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Empty(t, b.driver.snapshots)
	require.Nil(t, objects.content())
}

func TestSnapshotThatCannotBeTaken(t *testing.T) {
	b, objects, monday := newSnapshotFixture("moosefs")
	b.driver.fail = errBadParameter

	require.ErrorIs(t, b.syncSnapshot(t.Context(), monday), errBadParameter)
	require.Nil(t, objects.snapshot()["status"])

	// It can be deleted all the same, once the driver works.
	b.driver.fail = nil
	objects.markSnapshotDeleted()
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.content())
}

// hookedDriver has something happen while the driver takes a snapshot.
type hookedDriver struct {
	Driver

	beforeCreate func()
}

func (m hookedDriver) CreateSnapshot(ctx context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	m.beforeCreate()

	return m.Driver.CreateSnapshot(ctx, r)
}

// A VolumeSnapshot that was replaced by another of its name gets nothing of the first.
func TestSnapshotReplacedMeanwhile(t *testing.T) {
	b, objects, monday := newSnapshotFixture("moosefs")
	b.Driver = hookedDriver{b.driver, func() { metadataOf(objects.snapshot())["uid"] = "s2" }}

	require.True(t, apierrors.IsConflict(b.syncSnapshot(t.Context(), monday)))
	require.Nil(t, objects.snapshot()["status"])
}

// A retained snapshot goes when somebody deletes its content, if its policy is Delete by then.
func TestRetainedSnapshot(t *testing.T) {
	for policy, left := range map[string]int{"Retain": 1, "Delete": 0} {
		b, objects, monday := newSnapshotFixture("keep")
		content := newPartialObject("VolumeSnapshotContent")
		content.Name = "snapcontent-s1"

		require.NoError(t, b.syncSnapshot(t.Context(), monday))
		objects.markContentDeleted(content.Name)
		require.NoError(t, b.syncContent(t.Context(), content))
		require.NotNil(t, objects.content(), "its VolumeSnapshot is still there")
		delete(metadataOf(objects.content()), "deletionTimestamp")

		objects.markSnapshotDeleted()
		require.NoError(t, b.syncSnapshot(t.Context(), monday))
		require.Equal(t, []any{"somebody/else"}, metadataOf(objects.snapshot())["finalizers"])
		require.NoError(t, b.syncContent(t.Context(), content))
		require.NotNil(t, objects.content())
		require.Len(t, b.driver.snapshots, 1)

		objects.markContentDeleted(content.Name)
		require.ErrorIs(t, b.syncContent(t.Context(), content), errAwaitingDeletion, "it is looked at again then")

		delete(objects, ObjectKey{resourceSnapshots, "shop", "monday"})
		objects.content()["spec"].(tree)["deletionPolicy"] = policy
		objects.markContentDeleted(content.Name)
		require.NoError(t, b.syncContent(t.Context(), content))
		require.Nil(t, objects.content())
		require.Len(t, b.driver.snapshots, left)
	}
}

// Somebody has made a content by hand for a snapshot that is there.
func TestSnapshotOfAContentMadeByHand(t *testing.T) {
	b, objects, monday := newSnapshotFixture("")
	preProvision := func(change func(spec tree)) {
		spec := tree{
			"driver": kubernetes.DriverName, "deletionPolicy": "Delete", "source": tree{"snapshotHandle": "kept:id"},
			"volumeSnapshotRef": tree{"namespace": "shop", "name": "monday"},
		}
		change(spec)

		objects[ObjectKey{Resource: resourceContents, Name: "by-hand"}] = tree{
			"metadata": tree{"name": "by-hand", "uid": "c1", "resourceVersion": "1", "finalizers": []any{"somebody/else"}}, "spec": spec,
		}
	}
	content := func() tree { return objects[ObjectKey{Resource: resourceContents, Name: "by-hand"}] }

	b.driver.snapshots["kept"] = "kept:id"
	objects.snapshot()["spec"] = tree{"source": tree{"volumeSnapshotContentName": "by-hand"}}
	require.ErrorContains(t, b.syncSnapshot(t.Context(), monday), "there is no VolumeSnapshotContent by-hand (yet)")

	for reason, change := range map[string]func(tree){
		"is not for this VolumeSnapshot": func(s tree) { s["volumeSnapshotRef"].(tree)["namespace"] = "else" },
		"an administrator makes one":     func(s tree) { s["volumeSnapshotRef"].(tree)["uid"] = "s0" },
		"spec.source.snapshotHandle":     func(s tree) { s["source"] = tree{"volumeHandle": "v"} },
		"there is no snapshot":           func(s tree) { s["source"] = tree{"snapshotHandle": "gone:id"} },
	} {
		preProvision(change)
		require.ErrorContains(t, b.syncSnapshot(t.Context(), monday), reason)
		require.Nil(t, objects.snapshot()["status"])
		require.Nil(t, content()["status"])
	}

	preProvision(func(s tree) { s["driver"] = "else" })
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.snapshot()["status"])

	preProvision(func(tree) {})
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Equal(t, true, objects.snapshot()["status"].(tree)["readyToUse"])
	require.Equal(t, "kept:id", content()["status"].(tree)["snapshotHandle"])
	require.Equal(t, []any{"somebody/else", snapshotFinalizer}, metadataOf(content())["finalizers"])

	handle, err := b.snapshotHandle(t.Context(), "shop", "monday")
	require.NoError(t, err)
	require.Equal(t, "kept:id", handle)

	metadataOf(content())["finalizers"] = []any{snapshotFinalizer}

	objects.markSnapshotDeleted()
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Nil(t, content())
	require.Empty(t, b.driver.snapshots)
}

func TestSnapshotsOfOthersAreLeftAlone(t *testing.T) {
	b, objects, monday := newSnapshotFixture("other")

	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.content())
	require.Empty(t, b.driver.snapshots)

	objects.markSnapshotDeleted()
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Equal(t, []any{"somebody/else"}, metadataOf(objects.snapshot())["finalizers"])

	// A content that is somebody else's is neither used nor deleted.
	b, objects, monday = newSnapshotFixture("moosefs")
	objects[ObjectKey{Resource: resourceContents, Name: "snapcontent-s1"}] = tree{
		"metadata": tree{"name": "snapcontent-s1"},
		"spec":     tree{"driver": kubernetes.DriverName, "deletionPolicy": "Delete", "volumeSnapshotRef": tree{"uid": "s2"}},
		"status":   tree{"snapshotHandle": "theirs"},
	}
	b.driver.snapshots["theirs"] = "theirs"

	require.ErrorContains(t, b.syncSnapshot(t.Context(), monday), "somebody else has made it")
	objects.markSnapshotDeleted()
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Len(t, b.driver.snapshots, 1)
	require.NotNil(t, objects.content())
}

// Without a class a VolumeSnapshot is for the driver that has the claim's volume.
func TestSnapshotWithoutAClass(t *testing.T) {
	b, objects, monday := newSnapshotFixture("")
	class := ObjectKey{Resource: resourceClasses, Name: "moosefs"}

	// It is ours, and somebody has to be told that there is no default.
	delete(metadataOf(objects[class]), "annotations")
	require.ErrorContains(t, b.syncSnapshot(t.Context(), monday), "spec.volumeSnapshotClassName is empty, and no VolumeSnapshotClass of driver moosefs.csi.antler is its default")
	require.Nil(t, objects.content())

	// Somebody names one. Nothing else of this is in what the queue has.
	before := monday.DeepCopy()
	monday.Generation, monday.ResourceVersion = 2, "2"
	require.True(t, inputsChanged(before, monday))

	objects.snapshot()["spec"].(tree)["volumeSnapshotClassName"] = "moosefs"
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Len(t, b.driver.snapshots, 1)

	// What we write to it is no reason to look again.
	before = monday.DeepCopy()
	monday.Finalizers, monday.ResourceVersion = []string{snapshotFinalizer}, "3"
	require.False(t, inputsChanged(before, monday))

	// Another driver's volume, and our default would be there.
	b, objects, monday = newSnapshotFixture("")
	pv := b.volumes(t)[0]
	pv.Spec.CSI.Driver = "else"
	_, err := b.api.CoreV1().PersistentVolumes().Update(t.Context(), &pv, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.NoError(t, b.syncSnapshot(t.Context(), monday))
	require.Nil(t, objects.content())
	require.Equal(t, []any{"somebody/else"}, metadataOf(objects.snapshot())["finalizers"])

	// By name our class was meant.
	objects.snapshot()["spec"].(tree)["volumeSnapshotClassName"] = "moosefs"
	require.ErrorContains(t, b.syncSnapshot(t.Context(), monday), "has a volume of another driver")
}

// A cluster without the kinds is none of our business; one that doesn't let us see them
// has to be told of.
func TestVolumeSnapshotsThatCannotBeSeen(t *testing.T) {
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
	w := &Work{Kubeconfig: "/k", Logger: zap.New(logged)}

	for range 2 {
		statusCode = http.StatusForbidden
		require.False(t, w.checkSnapshots(t.Context(), clients))
		require.ErrorContains(t, w.Connection().SnapshotsErr, "API server of kubeconfig /k: look for volumesnapshots: ")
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
		"":             func(tree, tree) {},
		"is not ready": func(s, _ tree) { s["status"].(tree)["readyToUse"] = false },
		"is being deleted": func(s, _ tree) {
			s["metadata"].(tree)["deletionTimestamp"] = "2026-01-01T00:00:00Z"
		},
		"is not bound to":   func(_, c tree) { c["spec"].(tree)["volumeSnapshotRef"] = tree{"uid": "other"} },
		"is of driver else": func(_, c tree) { c["spec"].(tree)["driver"] = "else" },
	} {
		snapshot := tree{"metadata": tree{"uid": "s1"}, "status": tree{"readyToUse": true, "boundVolumeSnapshotContentName": "content"}}
		content := tree{
			"spec":   tree{"driver": kubernetes.DriverName, "volumeSnapshotRef": tree{"uid": "s1"}},
			"status": tree{"snapshotHandle": "snapshot:id"},
		}
		change(snapshot, content)

		b := newFixture(claim, newStorageClass(nil))
		b.Snapshots = fakeSnapshots{
			{resourceSnapshots, "shop", "s"}:              snapshot,
			{Resource: resourceContents, Name: "content"}: content,
		}

		err := b.syncClaim(t.Context(), claim)
		if want != "" {
			require.ErrorContains(t, err, want)
			require.Empty(t, b.driver.requests)

			continue
		}

		require.NoError(t, err)
		require.Equal(t, "snapshot:id", b.driver.requests[0].GetVolumeContentSource().GetSnapshot().GetSnapshotId())
	}
}
