package provisioner

import (
	"context"
	"fmt"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// needsExpansion reports whether a bound claim requests more than its capacity. It is also true if the request was
// reverted and the status still records an attempt, which must be completed.
func needsExpansion(claim *corev1.PersistentVolumeClaim) bool {
	capacity, known := claim.Status.Capacity[corev1.ResourceStorage]
	if !known || claim.Status.Phase != corev1.ClaimBound {
		return false
	}

	_, inProgress := claim.Status.AllocatedResourceStatuses[corev1.ResourceStorage]
	order := claim.Spec.Resources.Requests.Storage().Cmp(capacity)

	return order > 0 || inProgress && order == 0
}

// expand expands a bound claim's volume, if it belongs to this driver. The API server has already checked, when the
// claim was updated, that the StorageClass allows expansion.
func (p *Provisioner) expand(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	pv, err := p.getBoundPV(ctx, claim)
	if err != nil || pv == nil {
		return err
	}

	want := *claim.Spec.Resources.Requests.Storage()

	// From here on, a ResourceQuota counts the allocated size.
	if err := p.markResizeInProgress(ctx, claim, want); err != nil {
		return err
	}

	resp, err := p.Driver.ControllerExpandVolume(ctx, &csi.ControllerExpandVolumeRequest{
		VolumeId: pv.Spec.CSI.VolumeHandle, CapacityRange: &csi.CapacityRange{RequiredBytes: want.Value()},
	})
	if err != nil {
		return withFollowUp(err, p.markResizeFailed(ctx, claim, err))
	}

	if resp.GetNodeExpansionRequired() {
		return fmt.Errorf("the driver unexpectedly requires node expansion of volume %s", pv.Spec.CSI.VolumeHandle)
	}

	size := *resource.NewQuantity(resp.GetCapacityBytes(), resource.BinarySI)

	err = p.patchVolume(ctx, pv, newPatch(pv.UID, nil, patch{"spec": patch{"capacity": corev1.ResourceList{corev1.ResourceStorage: size}}}))
	if err != nil {
		return wrapError(err, "update capacity of persistent volume", pv.Name)
	}

	if err := p.markResizeFinished(ctx, claim, size); err != nil {
		return err
	}

	p.Counts.Expanded.Add(1)
	p.Recorder.Eventf(claim, corev1.EventTypeNormal, "VolumeResizeSuccessful", "expanded volume to %s", size.String())

	return nil
}

// markResizeInProgress records in the claim's status that its volume is being expanded.
func (p *Provisioner) markResizeInProgress(ctx context.Context, claim *corev1.PersistentVolumeClaim, want resource.Quantity) error {
	return p.patchStatus(ctx, claim, patch{
		"allocatedResources":        corev1.ResourceList{corev1.ResourceStorage: want},
		"allocatedResourceStatuses": patch{string(corev1.ResourceStorage): corev1.PersistentVolumeClaimControllerResizeInProgress},
		"conditions":                []any{p.newCondition(corev1.PersistentVolumeClaimResizing, "")},
	})
}

// markResizeFailed records the cause of a failed expansion in the claim's status.
func (p *Provisioner) markResizeFailed(ctx context.Context, claim *corev1.PersistentVolumeClaim, cause error) error {
	change := patch{"conditions": []any{p.newCondition(corev1.PersistentVolumeClaimControllerResizeError, errorMessage(cause))}}

	// An infeasible resize allows the user to reduce the request again.
	if isFinalError(cause) {
		change["allocatedResourceStatuses"] = patch{string(corev1.ResourceStorage): corev1.PersistentVolumeClaimControllerResizeInfeasible}
	}

	return p.patchStatus(ctx, claim, change)
}

// markResizeFinished records the new capacity in the claim's status. No node expansion is needed, because a quota
// takes effect everywhere immediately.
func (p *Provisioner) markResizeFinished(ctx context.Context, claim *corev1.PersistentVolumeClaim, size resource.Quantity) error {
	return p.patchStatus(ctx, claim, patch{
		"capacity":                  corev1.ResourceList{corev1.ResourceStorage: size},
		"allocatedResourceStatuses": patch{string(corev1.ResourceStorage): nil},
		"conditions": []any{
			deleteCondition(corev1.PersistentVolumeClaimResizing), deleteCondition(corev1.PersistentVolumeClaimControllerResizeError),
			deleteCondition(corev1.PersistentVolumeClaimFileSystemResizePending),
		},
	})
}

func (p *Provisioner) newCondition(kind corev1.PersistentVolumeClaimConditionType, message string) corev1.PersistentVolumeClaimCondition {
	return corev1.PersistentVolumeClaimCondition{
		Type: kind, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(p.Now()), Message: message,
	}
}

// deleteCondition returns a patch entry that removes a condition.
func deleteCondition(kind corev1.PersistentVolumeClaimConditionType) patch {
	return patch{"$patch": "delete", "type": kind}
}

func (p *Provisioner) patchStatus(ctx context.Context, claim *corev1.PersistentVolumeClaim, change patch) error {
	_, err := p.patchClaim(ctx, claim, newPatch(claim.UID, nil, patch{"status": change}), "status")

	return wrapError(err, "update status of claim", claim.Namespace+"/"+claim.Name)
}
