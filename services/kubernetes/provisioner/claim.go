package provisioner

import (
	"context"
	"fmt"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// Annotations that kube-controller-manager and the scheduler use to direct provisioning
// (component-helpers/storage/volume and external-provisioner).
const (
	annotationProvisioner     = "volume.kubernetes.io/storage-provisioner"
	annotationProvisionerBeta = "volume.beta.kubernetes.io/storage-provisioner"
	annotationSelectedNode    = "volume.kubernetes.io/selected-node"
	annotationClassBeta       = "volume.beta.kubernetes.io/storage-class"
	annotationProvisionedBy   = "pv.kubernetes.io/provisioned-by"
)

// claimFinalizer protects a claim while its volume may exist but its persistent volume does not.
const claimFinalizer = csidriver.DriverName + "/provisioning"

// pvName returns the name of a claim's persistent volume, which is also the CSI name of its volume. The name is the
// same on every node and is never reused for another claim.
func pvName(claim *corev1.PersistentVolumeClaim) string { return "pvc-" + string(claim.UID) }

// isOurClaim reports whether this driver is the claim's provisioner.
func isOurClaim(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[annotationProvisioner] == csidriver.DriverName ||
		claim.Annotations[annotationProvisionerBeta] == csidriver.DriverName
}

func hasFinalizer(meta metav1.ObjectMeta, finalizer string) bool {
	return slices.Contains(meta.Finalizers, finalizer)
}

// claimNeedsSync reports whether a claim may need reconciling.
func claimNeedsSync(claim *corev1.PersistentVolumeClaim) bool {
	return hasFinalizer(claim.ObjectMeta, claimFinalizer) || claim.DeletionTimestamp == nil && (claim.Spec.VolumeName == "" && isOurClaim(claim) || needsExpansion(claim) || needsModification(claim))
}

// syncClaim reconciles a claim.
func (p *Provisioner) syncClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	if claim.DeletionTimestamp == nil && claim.Spec.VolumeName == "" {
		if !isOurClaim(claim) {
			return nil
		}

		return p.provision(ctx, claim)
	}

	if hasFinalizer(claim.ObjectMeta, claimFinalizer) {
		if err := p.finalizeClaim(ctx, claim); err != nil {
			return err
		}
	}

	if claim.DeletionTimestamp != nil {
		return nil
	}

	return p.updateVolume(ctx, claim)
}

// updateVolume expands and modifies the volume of a bound claim as requested. A failure of one operation does not
// block the other.
func (p *Provisioner) updateVolume(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	var errs eventErrors

	if needsExpansion(claim) {
		if err := p.expand(ctx, claim); err != nil {
			errs = append(errs, eventError{reasonExpand, err})
		}
	}

	if needsModification(claim) {
		if err := p.modify(ctx, claim); err != nil {
			errs = append(errs, eventError{reasonModify, err})
		}
	}

	if len(errs) == 0 {
		return nil
	}

	return errs
}

// finalizeClaim removes the finalizer from a claim that is bound or deleted, or whose provisioning failed for good. It
// first deletes the claim's volume if no persistent volume refers to it, because that volume would leak. This includes
// a claim that was bound to a different persistent volume in the meantime.
func (p *Provisioner) finalizeClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	_, err := p.Volumes.Get(ctx, pvName(claim), metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("get persistent volume %s: %w", pvName(claim), err)
	}

	if apierrors.IsNotFound(err) {
		handle, err := p.Driver.FindVolumeHandle(ctx, pvName(claim))
		if err != nil {
			return err
		}

		if handle != "" {
			if _, err := p.Driver.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: handle}); err != nil {
				return err
			}
		}
	}

	return p.removeClaimFinalizer(ctx, claim)
}

// addClaimFinalizer adds the finalizer and returns the updated claim. The API server rejects the patch if the claim
// has been recreated with the same name.
func (p *Provisioner) addClaimFinalizer(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*corev1.PersistentVolumeClaim, error) {
	patched, err := p.patchClaim(ctx, claim, finalizerPatch(claim.UID, claimFinalizer, true))
	if err != nil {
		return nil, fmt.Errorf("add finalizer to claim %s/%s: %w", claim.Namespace, claim.Name, err)
	}

	return patched, nil
}

func (p *Provisioner) removeClaimFinalizer(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	_, err := p.patchClaim(ctx, claim, finalizerPatch(claim.UID, claimFinalizer, false))
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("remove finalizer from claim %s/%s: %w", claim.Namespace, claim.Name, err)
	}

	return nil
}

// storageClassName returns the name of a claim's StorageClass.
func storageClassName(claim *corev1.PersistentVolumeClaim) string {
	if name, set := claim.Annotations[annotationClassBeta]; set {
		return name
	}

	if claim.Spec.StorageClassName == nil {
		return ""
	}

	return *claim.Spec.StorageClassName
}
