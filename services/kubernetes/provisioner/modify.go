package provisioner

import (
	"context"
	"fmt"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// desiredAttributesClass and currentAttributesClass return the VolumeAttributesClass names in a claim's spec and
// status, or "" if unset.
func desiredAttributesClass(claim *corev1.PersistentVolumeClaim) string {
	return deref(claim.Spec.VolumeAttributesClassName)
}

func currentAttributesClass(claim *corev1.PersistentVolumeClaim) string {
	return deref(claim.Status.CurrentVolumeAttributesClassName)
}

func deref(name *string) string {
	if name == nil {
		return ""
	}

	return *name
}

// needsModification reports whether a bound claim requests a different VolumeAttributesClass, or its status records an
// attempt that must be completed. An empty class name requests nothing, because it specifies no parameters.
func needsModification(claim *corev1.PersistentVolumeClaim) bool {
	if claim.Status.Phase != corev1.ClaimBound {
		return false
	}

	want := desiredAttributesClass(claim)

	return claim.Status.ModifyVolumeStatus != nil || want != "" && want != currentAttributesClass(claim)
}

// modify applies the claim's VolumeAttributesClass to its volume, if the volume belongs to this driver. An interrupted
// modification to another class may be partly applied, so modify completes that one first, as external-resizer does.
func (p *Provisioner) modify(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	pv, err := p.getBoundPV(ctx, claim)
	if err != nil || pv == nil {
		return err
	}

	if attempt := claim.Status.ModifyVolumeStatus; attempt != nil && attempt.Status == corev1.PersistentVolumeClaimModifyVolumeInProgress &&
		attempt.TargetVolumeAttributesClassName != desiredAttributesClass(claim) {
		if err := p.applyAttributesClass(ctx, claim, pv, attempt.TargetVolumeAttributesClassName); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}

	want := desiredAttributesClass(claim)
	if want == "" || want == currentAttributesClass(claim) {
		return p.cancelModification(ctx, claim)
	}

	return p.applyAttributesClass(ctx, claim, pv, want)
}

// getBoundPV returns the persistent volume of a bound claim, or nil if it belongs to another driver.
func (p *Provisioner) getBoundPV(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*corev1.PersistentVolume, error) {
	pv, err := p.Volumes.Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	if err != nil {
		return nil, wrapError(err, "get persistent volume", claim.Spec.VolumeName)
	}

	if pv.Spec.CSI == nil || pv.Spec.CSI.Driver != csidriver.DriverName {
		return nil, nil
	}

	if !isBoundTo(pv, claim.UID) {
		return nil, fmt.Errorf("persistent volume %s is not bound to this claim", pv.Name)
	}

	return pv, nil
}

// applyAttributesClass applies one VolumeAttributesClass and records each step in the claim's status.
func (p *Provisioner) applyAttributesClass(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume, name string) error {
	class, err := p.AttributesClasses.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return withFollowUp(wrapError(err, "get VolumeAttributesClass", name),
			p.setModifyStatus(ctx, claim, name, corev1.PersistentVolumeClaimModifyVolumePending))
	}

	if err != nil {
		return wrapError(err, "get VolumeAttributesClass", name)
	}

	if err := p.setModifyStatus(ctx, claim, name, corev1.PersistentVolumeClaimModifyVolumeInProgress,
		p.newCondition(corev1.PersistentVolumeClaimVolumeModifyingVolume, "")); err != nil {
		return err
	}

	if err := p.callModify(ctx, class, pv); err != nil {
		return withFollowUp(err, p.markModifyFailed(ctx, claim, name, err))
	}

	// Update the claim last: until its status names the new class, the whole operation is retried.
	err = p.patchVolume(ctx, pv, newPatch(pv.UID, nil, patch{"spec": patch{"volumeAttributesClassName": name}}))
	if err != nil {
		return wrapError(err, "update VolumeAttributesClass of persistent volume", pv.Name)
	}

	if err := p.markModifyFinished(ctx, claim, patch{"currentVolumeAttributesClassName": name}); err != nil {
		return err
	}

	claim.Status.CurrentVolumeAttributesClassName, claim.Status.ModifyVolumeStatus = &name, nil

	p.Counts.Modified.Add(1)
	p.Recorder.Eventf(claim, corev1.EventTypeNormal, "VolumeModifySuccessful", "applied VolumeAttributesClass %s to the volume", name)

	return nil
}

func (p *Provisioner) callModify(ctx context.Context, class *storagev1.VolumeAttributesClass, pv *corev1.PersistentVolume) error {
	if err := checkClassDriver(class); err != nil {
		return err
	}

	_, err := p.Driver.ControllerModifyVolume(ctx, &csi.ControllerModifyVolumeRequest{
		VolumeId: pv.Spec.CSI.VolumeHandle, MutableParameters: class.Parameters,
	})

	return err
}

// setModifyStatus records the progress of a modification in the claim's status.
func (p *Provisioner) setModifyStatus(ctx context.Context, claim *corev1.PersistentVolumeClaim, target string,
	state corev1.PersistentVolumeClaimModifyVolumeStatus, conditions ...corev1.PersistentVolumeClaimCondition,
) error {
	change := patch{"modifyVolumeStatus": corev1.ModifyVolumeStatus{TargetVolumeAttributesClassName: target, Status: state}}
	if len(conditions) > 0 {
		change["conditions"] = conditions
	}

	return p.patchStatus(ctx, claim, change)
}

// markModifyFailed records the cause of a failed modification. A final error marks it infeasible, which allows the
// claim to revert to its current class.
func (p *Provisioner) markModifyFailed(ctx context.Context, claim *corev1.PersistentVolumeClaim, target string, cause error) error {
	state := corev1.PersistentVolumeClaimModifyVolumeInProgress
	if isFinalError(cause) {
		state = corev1.PersistentVolumeClaimModifyVolumeInfeasible
	}

	return p.setModifyStatus(ctx, claim, target, state, p.newCondition(corev1.PersistentVolumeClaimVolumeModifyVolumeError, errorMessage(cause)))
}

// cancelModification clears an attempt that is no longer requested and that changed nothing.
func (p *Provisioner) cancelModification(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	if claim.Status.ModifyVolumeStatus == nil {
		return nil
	}

	return p.markModifyFinished(ctx, claim, patch{})
}

// markModifyFinished clears the attempt from the claim's status and applies change in the same patch.
func (p *Provisioner) markModifyFinished(ctx context.Context, claim *corev1.PersistentVolumeClaim, change patch) error {
	change["modifyVolumeStatus"] = nil
	change["conditions"] = []any{
		deleteCondition(corev1.PersistentVolumeClaimVolumeModifyingVolume), deleteCondition(corev1.PersistentVolumeClaimVolumeModifyVolumeError),
	}

	return p.patchStatus(ctx, claim, change)
}
