package provisioner

import (
	"context"
	"fmt"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes"
)

// Annotations by which the controller manager and the scheduler say what they
// want (component-helpers/storage/volume, and external-provisioner).
const (
	annotationProvisioner     = "volume.kubernetes.io/storage-provisioner"
	annotationProvisionerBeta = "volume.beta.kubernetes.io/storage-provisioner"
	annotationSelectedNode    = "volume.kubernetes.io/selected-node"
	annotationClassBeta       = "volume.beta.kubernetes.io/storage-class"
	annotationProvisionedBy   = "pv.kubernetes.io/provisioned-by"
)

// claimFinalizer is on a claim while its volume may exist and its persistent
// volume doesn't.
const claimFinalizer = kubernetes.DriverName + "/provisioning"

// pvName is the name of a claim's persistent volume, and what CSI calls the
// volume: the same whoever asks, and no other claim's, ever.
func pvName(claim *corev1.PersistentVolumeClaim) string { return "pvc-" + string(claim.UID) }

// isOurClaim reports whether a claim is for this driver to provision.
func isOurClaim(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[annotationProvisioner] == kubernetes.DriverName ||
		claim.Annotations[annotationProvisionerBeta] == kubernetes.DriverName
}

func hasFinalizer(meta metav1.ObjectMeta, finalizer string) bool {
	return slices.Contains(meta.Finalizers, finalizer)
}

// claimNeedsSync reports whether there may be something to do about a claim.
func claimNeedsSync(claim *corev1.PersistentVolumeClaim) bool {
	return hasFinalizer(claim.ObjectMeta, claimFinalizer) || claim.DeletionTimestamp == nil && (claim.Spec.VolumeName == "" && isOurClaim(claim) || needsExpansion(claim) || needsModification(claim))
}

// syncClaim does what is to be done about a claim.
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

// updateVolume gives a bound claim what it asks for by now. What can't be had of one
// kind doesn't keep the other waiting.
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

// finalizeClaim ends the provisioning of a claim that is bound or deleted. A volume
// that no persistent volume tells of would be forgotten, so it goes first. A
// claim that was bound to another persistent volume meanwhile has one, too.
func (p *Provisioner) finalizeClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	_, err := p.Volumes.Get(ctx, pvName(claim), metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("look for persistent volume %s: %w", pvName(claim), err)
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

// addClaimFinalizer puts the finalizer on and returns the claim as it is now. A claim of
// the same name that is another one is refused by the API server.
func (p *Provisioner) addClaimFinalizer(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*corev1.PersistentVolumeClaim, error) {
	patched, err := p.patchClaim(ctx, claim, finalizerPatch(claim.UID, claimFinalizer, true))
	if err != nil {
		return nil, fmt.Errorf("put the finalizer on claim %s/%s: %w", claim.Namespace, claim.Name, err)
	}

	return patched, nil
}

func (p *Provisioner) removeClaimFinalizer(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	_, err := p.patchClaim(ctx, claim, finalizerPatch(claim.UID, claimFinalizer, false))
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("take the finalizer off claim %s/%s: %w", claim.Namespace, claim.Name, err)
	}

	return nil
}

// storageClassName is the name of a claim's StorageClass.
func storageClassName(claim *corev1.PersistentVolumeClaim) string {
	if name, set := claim.Annotations[annotationClassBeta]; set {
		return name
	}

	if claim.Spec.StorageClassName == nil {
		return ""
	}

	return *claim.Spec.StorageClassName
}
