package provisioner

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// isOurVolume reports whether this driver provisioned a persistent volume. No other is ever reclaimed.
func isOurVolume(pv *corev1.PersistentVolume) bool {
	return pv.Spec.CSI != nil && pv.Spec.CSI.Driver == csidriver.DriverName && pv.Annotations[annotationProvisionedBy] == csidriver.DriverName
}

// shouldDelete reports whether the volume must be deleted: its claim is gone and its reclaim policy is Delete.
func shouldDelete(pv *corev1.PersistentVolume) bool {
	return isOurVolume(pv) && pv.Status.Phase == corev1.VolumeReleased && pv.Spec.ClaimRef != nil &&
		pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete &&
		(pv.DeletionTimestamp == nil || hasFinalizer(pv.ObjectMeta, volumeFinalizer))
}

// syncVolume reconciles a persistent volume.
func (p *Provisioner) syncVolume(ctx context.Context, pv *corev1.PersistentVolume) error {
	if !shouldDelete(pv) {
		if err := p.syncVolumeFinalizer(ctx, pv); err != nil {
			return err
		}

		return p.recordClaim(ctx, pv)
	}

	name := pv.Name

	// Bypass the cache: the reclaim policy may just have been changed to Retain.
	pv, err := p.Volumes.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}

	if err != nil {
		return wrapError(err, "get persistent volume", name)
	}

	if !shouldDelete(pv) {
		return nil
	}

	if err := p.holdVolume(ctx, pv); err != nil {
		return err
	}

	if _, err := p.Driver.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: pv.Spec.CSI.VolumeHandle}); err != nil {
		return err
	}

	err = p.Volumes.Delete(ctx, pv.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(pv.UID))})
	if err != nil && !apierrors.IsNotFound(err) {
		return wrapError(err, "delete persistent volume", pv.Name)
	}

	err = p.patchVolume(ctx, pv, finalizerPatch(pv.UID, volumeFinalizer, false))
	if err != nil && !apierrors.IsNotFound(err) {
		return wrapError(err, "remove finalizer from persistent volume", pv.Name)
	}

	p.Counts.Deleted.Add(1)

	return nil
}

// syncVolumeFinalizer ensures that a persistent volume has the finalizer exactly when its reclaim policy is Delete.
func (p *Provisioner) syncVolumeFinalizer(ctx context.Context, pv *corev1.PersistentVolume) error {
	want := pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete

	// A finalizer cannot be added to an object that is being deleted.
	if want == hasFinalizer(pv.ObjectMeta, volumeFinalizer) || want && pv.DeletionTimestamp != nil {
		return nil
	}

	err := p.patchVolume(ctx, pv, finalizerPatch(pv.UID, volumeFinalizer, want))
	if apierrors.IsNotFound(err) {
		return nil
	}

	return wrapError(err, "update finalizer of persistent volume", pv.Name)
}
