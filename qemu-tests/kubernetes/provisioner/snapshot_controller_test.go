//go:build controlplane

package provisioner

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// withController returns a case that runs beside the real snapshot-controller. The cases in this file need the CRDs,
// classes and nodes of earlier cases.
func withController(run func(*testCase)) func(*testCase) {
	return func(k *testCase) {
		stop, err := k.StartSnapshotController()
		require.NoError(k, err)
		k.Cleanup(stop)

		k.controller = true
		run(k)
	}
}

// createSource creates a bound claim with one file. It is named after the case, so that no other case's events match.
func (k *testCase) createSource() (string, *corev1.PersistentVolume) {
	name := strings.ToLower(k.result.Name)
	k.createClaim(k.newClaim(name, "moosefs"))

	_, pv := k.awaitBound(name)
	require.NoError(k, os.WriteFile(filepath.Join(k.dataDir(pv), "f"), []byte(name), 0o600))

	return name, pv
}

func (k *testCase) createRestoringClaim(snapshot, class string) {
	claim := k.newClaim("restored", class)
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: new(snapshotGroup), Kind: "VolumeSnapshot", Name: snapshot}
	k.createClaim(claim)
}

// awaitRestored waits until the claim of createRestoringClaim has the file of createSource.
func (k *testCase) awaitRestored(want string) {
	_, pv := k.awaitBound("restored")
	content, err := os.ReadFile(filepath.Join(k.dataDir(pv), "f"))
	require.NoError(k, err)
	require.Equal(k, want, string(content))
}

// awaitController waits until the snapshot-controller, if it runs, has acted on a VolumeSnapshot.
func (k *testCase) awaitController(name string) {
	if k.controller {
		_, err := k.AwaitControllerFinalizer(k.ctx, name)
		require.NoError(k, err)
	}
}

func (k *testCase) awaitReady(name string) {
	_, err := k.AwaitSnapshot(k.ctx, name)
	require.NoError(k, err)
	k.awaitController(name)
}

// awaitNoSnapshots waits until the Kubernetes objects are gone, and checks that no snapshot has leaked.
func (k *testCase) awaitNoSnapshots() {
	require.NoError(k, k.AwaitNoSnapshots(k.ctx))

	left, err := k.n1.store.ListSnapshots(k.ctx)
	require.NoError(k, err)
	require.Empty(k, left)
}

// revokeLease keeps the provisioner from writing until the returned function is called or the case ends.
func (k *testCase) revokeLease() func() {
	grant := func() { k.n1.lease.Store(true) }

	k.n1.lease.Store(false)
	k.Cleanup(grant)

	return grant
}

func (k *testCase) snapshotHeld() {
	name, _ := k.createSource()
	require.NoError(k, k.CreateSnapshot(k.ctx, name, "moosefs", name))
	k.awaitReady(name)
	k.deleteClaim(name)

	// The class waits for a first consumer.
	k.createRestoringClaim(name, "late")
	require.NoError(k, k.DeleteSnapshot(k.ctx, name))
	k.awaitEvent(name, "SnapshotDeletePending", "restored")

	require.NoError(k, k.patchClaim("restored", `{"metadata":{"annotations":{"volume.kubernetes.io/selected-node":"n1"}}}`))
	k.awaitRestored(name)
	k.awaitNoSnapshots()
	k.deleteClaim("restored")
}

func (k *testCase) snapshotOfDeletedClaim() {
	name, pv := k.createSource()
	grantLease := k.revokeLease()

	require.NoError(k, k.CreateSnapshot(k.ctx, name, "moosefs", name))

	if k.controller {
		// The controller's finalizer keeps the claim until the snapshot is ready.
		k.awaitController(name)
		require.NoError(k, k.Admin.CoreV1().PersistentVolumeClaims(namespace).Delete(k.ctx, name, metav1.DeleteOptions{}))
	} else {
		k.deleteClaim(name)
		await(k.ctx, k.T, "the persistent volume is released", func() error { return k.CheckVolumeReleased(k.ctx, pv.Name) })
	}

	grantLease()
	k.awaitReady(name)
	k.awaitNoVolume(pv.Name)

	k.createRestoringClaim(name, "moosefs")
	k.awaitRestored(name)
	require.NoError(k, k.DeleteSnapshot(k.ctx, name))
	k.awaitNoSnapshots()
	k.deleteClaim("restored")
}

func (k *testCase) snapshotError() {
	name, _ := k.createSource()
	setParameters := func(parameters any) {
		require.NoError(k, k.PatchSnapshotObject(k.ctx, "volumesnapshotclasses", name, map[string]any{"parameters": parameters}))
	}
	awaitError := func(what string, matches func(string) bool) {
		await(k.ctx, k.T, what, func() error {
			message, err := k.SnapshotError(k.ctx, name)
			if err == nil && !matches(message) {
				err = fmt.Errorf("it is %q", message)
			}

			return err
		})
	}

	require.NoError(k, k.CreateSnapshotClass(k.ctx, name, csidriver.DriverName, "Delete"))
	setParameters(map[string]string{"colour": "red"})
	require.NoError(k, k.CreateSnapshot(k.ctx, name, name, name))
	k.awaitController(name)
	awaitError("status.error has the driver's message", func(m string) bool {
		return strings.Contains(m, "VolumeSnapshotClass") && strings.HasPrefix(m, csidriver.DriverName)
	})

	setParameters(nil)
	k.awaitReady(name)
	awaitError("status.error is cleared", func(m string) bool { return m == "" })

	require.NoError(k, k.DeleteSnapshot(k.ctx, name))
	k.awaitNoSnapshots()
	k.deleteClaim(name)
}

// controllerRetained lets the controller create a retained content, imports its snapshot again, and deletes it.
func (k *testCase) controllerRetained() {
	name, _ := k.createSource()
	grantLease := k.revokeLease()

	require.NoError(k, k.CreateSnapshot(k.ctx, name, "keep", name))
	k.awaitController(name)
	grantLease()

	content, err := k.AwaitSnapshot(k.ctx, name)
	require.NoError(k, err)
	require.NoError(k, k.RemoveRetained(k.ctx, name))
	k.deleteClaim(name)

	require.NoError(k, k.CreateStaticSnapshot(k.ctx, "imported", csidriver.DriverName, content.Status.SnapshotHandle))
	k.awaitReady("imported")
	k.createRestoringClaim("imported", "moosefs")
	k.awaitRestored(name)

	require.NoError(k, k.DeleteSnapshot(k.ctx, "imported"))
	k.awaitNoSnapshots()
	k.deleteClaim("restored")
}

// controllerOnly deletes a VolumeSnapshot on which only the controller has put finalizers.
func (k *testCase) controllerOnly() {
	name, _ := k.createSource()
	grantLease := k.revokeLease()

	require.NoError(k, k.CreateSnapshot(k.ctx, name, "moosefs", name))
	k.awaitController(name)
	require.NoError(k, k.DeleteSnapshot(k.ctx, name))

	grantLease()
	k.awaitNoSnapshots()
	k.deleteClaim(name)
}
