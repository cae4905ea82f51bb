package provisioner

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"antler/services/kubernetes/csidriver"
)

// annotationRecordedClaim holds the claim that is recorded on a persistent volume's volume, as namespace/name. It saves
// reading every volume's record after each failover.
const annotationRecordedClaim = csidriver.DriverName + "/recorded-claim"

// recordClaim records the claim of a bound persistent volume on its volume. CreateVolume has already done so, unless an
// earlier release created the volume or it was retained and bound to another claim.
func (p *Provisioner) recordClaim(ctx context.Context, pv *corev1.PersistentVolume) error {
	ref := pv.Spec.ClaimRef
	if pv.Status.Phase != corev1.VolumeBound || ref == nil || pv.Annotations[annotationRecordedClaim] == ref.Namespace+"/"+ref.Name {
		return nil
	}

	err := p.Driver.RecordClaim(ctx, pv.Spec.CSI.VolumeHandle, ref.Namespace, ref.Name)
	if status.Code(err) == codes.NotFound {
		return nil // an operator has deleted the volume
	}

	if err == nil {
		err = p.patchVolume(ctx, pv, newPatch(pv.UID, patch{"annotations": patch{annotationRecordedClaim: ref.Namespace + "/" + ref.Name}}, nil))
	}

	if err != nil && !apierrors.IsNotFound(err) {
		return eventError{reasonModify, wrapError(err, "record claim of persistent volume", pv.Name)}
	}

	return nil
}
