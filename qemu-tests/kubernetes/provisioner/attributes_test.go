//go:build controlplane

package provisioner

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// createAttributesClass creates a VolumeAttributesClass.
func (k *testCase) createAttributesClass(name string, parameters map[string]string) {
	k.Helper()

	_, err := k.Admin.StorageV1().VolumeAttributesClasses().Create(k.ctx, &storagev1.VolumeAttributesClass{
		ObjectMeta: metav1.ObjectMeta{Name: name}, DriverName: csidriver.DriverName, Parameters: parameters,
	}, metav1.CreateOptions{})
	require.NoError(k, err)
}

// awaitModify waits until a claim's ModifyVolumeStatus has the given state. An empty state means no modification.
func (k *testCase) awaitModify(name string, want corev1.PersistentVolumeClaimModifyVolumeStatus) {
	k.Helper()
	await(k.ctx, k.T, fmt.Sprintf("the modification of claim %s is %q", name, want), func() error {
		status := k.getClaim(name).Status.ModifyVolumeStatus
		if (status == nil) != (want == "") || status != nil && status.Status != want {
			return fmt.Errorf("the modification status is %v", status)
		}

		return nil
	})
}

func (k *testCase) awaitAttributes(name, want string) {
	k.Helper()
	await(k.ctx, k.T, "claim "+name+" has the class "+want, func() error {
		if have := k.getClaim(name).Status.CurrentVolumeAttributesClassName; have == nil || *have != want {
			return fmt.Errorf("the claim's status is %+v", k.getClaim(name).Status)
		}

		return nil
	})
	k.awaitModify(name, "")
}

func (k *testCase) modifyAttributes() {
	k.createAttributesClass("short", map[string]string{"trashTime": "2h"})
	k.createAttributesClass("more-copies", map[string]string{"copies": "3", "trashTime": "5h"})
	k.createAttributesClass("wrong-copies", map[string]string{"copies": "12"})

	const name = "attributes"

	k.createClaim(k.newClaim(name, "moosefs"))
	k.awaitBound(name)

	request := func(class string) {
		require.NoError(k, k.patchClaim(name, `{"spec":{"volumeAttributesClassName":"`+class+`"}}`))
	}
	begin := time.Now()

	request("short")
	k.awaitAttributes(name, "short")

	k.result.Figures["modified_ms"] = time.Since(begin).Milliseconds()

	request("more-copies")
	k.awaitAttributes(name, "more-copies")
	k.awaitEvent(name, "VolumeModifySuccessful", "more-copies")

	claim, pv := k.awaitBound(name)
	require.Equal(k, "more-copies", *pv.Spec.VolumeAttributesClassName)
	require.Empty(k, claim.Status.Conditions)

	v, err := k.volumeOf(pv)
	require.NoError(k, err)
	require.Equal(k, 3, v.Copies)
	require.Equal(k, 5*time.Hour, v.TrashTime)

	// Request an infeasible class, then revert.
	request("wrong-copies")
	k.awaitModify(name, corev1.PersistentVolumeClaimModifyVolumeInfeasible)
	k.awaitEvent(name, "VolumeModifyFailed", "copies", "12")
	request("more-copies")
	k.awaitAttributes(name, "more-copies")

	// Request a class that is created later.
	request("late")
	k.awaitModify(name, corev1.PersistentVolumeClaimModifyVolumePending)
	k.createAttributesClass("late", map[string]string{"trashTime": "7h", "inodeLimit": "1000"})
	k.awaitAttributes(name, "late")

	v, err = k.volumeOf(pv)
	require.NoError(k, err)
	require.Equal(k, 7*time.Hour, v.TrashTime)
	require.Equal(k, 3, v.Copies, "a parameter that the class omits must not change")
	require.EqualValues(k, 1000, v.InodeLimit)

	// Request an inode limit below the current usage.
	for _, file := range []string{"a", "b"} {
		require.NoError(k, os.WriteFile(filepath.Join(k.dataDir(pv), file), nil, 0o600))
	}

	k.createAttributesClass("one-inode", map[string]string{"inodeLimit": "1"})
	request("one-inode")
	k.awaitModify(name, corev1.PersistentVolumeClaimModifyVolumeInfeasible)
	k.awaitEvent(name, "VolumeModifyFailed", "2 files", "inode limit")

	k.deleteClaim(name)
}
