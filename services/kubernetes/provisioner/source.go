package provisioner

import (
	"context"
	"errors"
	"fmt"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// contentSource returns the volume or snapshot to copy into the claim's volume, or nil for an empty volume.
func (p *Provisioner) contentSource(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*csi.VolumeContentSource, error) {
	ref := dataSource(claim)
	if ref == nil {
		return nil, nil
	}

	if !isLocalSource(claim, ref) {
		return nil, fmt.Errorf("claim.spec.dataSourceRef.namespace: cannot copy from another namespace (%s): use a source in the claim's namespace", *ref.Namespace)
	}

	switch {
	case sourceGroup(ref) == "" && ref.Kind == "PersistentVolumeClaim":
		handle, err := p.claimVolumeHandle(ctx, claim.Namespace, ref.Name)

		return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
			Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: handle},
		}}, wrapError(err, "copy", "claim.spec.dataSourceRef")
	case isSnapshotSource(ref):
		handle, err := p.snapshotHandle(ctx, claim.Namespace, ref.Name)

		return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: handle},
		}}, wrapError(err, "restore", "claim.spec.dataSourceRef")
	default:
		return nil, fmt.Errorf("claim.spec.dataSourceRef: kind %s is not supported: use a PersistentVolumeClaim or a VolumeSnapshot", ref.Kind)
	}
}

// dataSource returns the object from which a claim's volume is to be populated, or nil.
func dataSource(claim *corev1.PersistentVolumeClaim) *corev1.TypedObjectReference {
	// Current API servers fill in dataSourceRef from dataSource themselves.
	if old := claim.Spec.DataSource; claim.Spec.DataSourceRef == nil && old != nil {
		return &corev1.TypedObjectReference{APIGroup: old.APIGroup, Kind: old.Kind, Name: old.Name}
	}

	return claim.Spec.DataSourceRef
}

func isLocalSource(claim *corev1.PersistentVolumeClaim, ref *corev1.TypedObjectReference) bool {
	return ref.Namespace == nil || *ref.Namespace == "" || *ref.Namespace == claim.Namespace
}

func isSnapshotSource(ref *corev1.TypedObjectReference) bool {
	return sourceGroup(ref) == snapshotGroup && ref.Kind == "VolumeSnapshot"
}

func sourceGroup(ref *corev1.TypedObjectReference) string {
	if ref.APIGroup == nil {
		return ""
	}

	return *ref.APIGroup
}

// errOtherDriver means that the volume belongs to another driver, so this driver has no handle for it.
var errOtherDriver = errors.New("a volume of another driver")

// claimVolumeHandle returns the handle of the volume that a claim is bound to.
func (p *Provisioner) claimVolumeHandle(ctx context.Context, namespace, name string) (string, error) {
	from, err := p.Claims(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("get claim %s/%s: %w", namespace, name, err)
	}

	if from.Status.Phase != corev1.ClaimBound || from.DeletionTimestamp != nil {
		return "", fmt.Errorf("claim %s/%s is not bound or is being deleted", namespace, name)
	}

	pv, err := p.Volumes.Get(ctx, from.Spec.VolumeName, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("get persistent volume %s: %w", from.Spec.VolumeName, err)
	}

	// A user who can write claims must not gain access to another user's volume through one.
	if !isBoundTo(pv, from.UID) {
		return "", fmt.Errorf("persistent volume %s is not bound to claim %s/%s", pv.Name, namespace, name)
	}

	return volumeHandle(pv)
}

// volumeHandle returns the handle of a persistent volume, which must have a claim reference.
func volumeHandle(pv *corev1.PersistentVolume) (string, error) {
	if pv.Spec.CSI == nil || pv.Spec.CSI.Driver != csidriver.DriverName {
		return "", fmt.Errorf("claim %s/%s has %w: copy it with a pod", pv.Spec.ClaimRef.Namespace, pv.Spec.ClaimRef.Name, errOtherDriver)
	}

	return pv.Spec.CSI.VolumeHandle, nil
}
