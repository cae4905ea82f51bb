package provisioner

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// holdSnapshot returns errWaiting while a pending claim is to be restored from a VolumeSnapshot that is being deleted.
// It lists the claims from the API server, because the cache may lack one that was created just before the deletion.
func (p *Provisioner) holdSnapshot(ctx context.Context, s *VolumeSnapshot) error {
	claims, err := p.Claims(s.Metadata.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return wrapError(err, "list claims of namespace", s.Metadata.Namespace)
	}

	for i := range claims.Items {
		claim := &claims.Items[i]
		if !awaitsRestore(claim, s.Metadata.Name) {
			continue
		}

		p.Recorder.Eventf(eventObject(s), corev1.EventTypeWarning, reasonSnapshotHeld,
			"claim %s has not been restored from this snapshot yet: the snapshot is deleted once the claim is bound or deleted", claim.Name)

		// Otherwise the claim and the deletion would wait for each other.
		if !s.Status.Ready {
			if err := p.prepareSnapshot(ctx, s); err != nil {
				return err
			}
		}

		return errWaiting
	}

	return nil
}

// awaitsRestore reports whether a claim still needs the named VolumeSnapshot of its namespace.
func awaitsRestore(claim *corev1.PersistentVolumeClaim, snapshot string) bool {
	ref := dataSource(claim)

	return claim.Spec.VolumeName == "" && claim.DeletionTimestamp == nil &&
		ref != nil && isLocalSource(claim, ref) && isSnapshotSource(ref) && ref.Name == snapshot
}

// holdVolume returns errWaiting while a snapshot that was requested before the volume's claim was deleted has not been
// taken. The snapshot-controller puts a finalizer on the claim instead, which comes too late if the claim is deleted
// right after the request or during a failover. It ignores SnapshotsEnabled, which a transient error also clears.
func (p *Provisioner) holdVolume(ctx context.Context, pv *corev1.PersistentVolume) error {
	var all struct {
		Items []VolumeSnapshot `json:"items"`
	}

	err := p.Snapshots.Get(ctx, ObjectKey{Resource: resourceSnapshots, Namespace: pv.Spec.ClaimRef.Namespace}, &all)
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
		return wrapError(err, "list VolumeSnapshots of namespace", pv.Spec.ClaimRef.Namespace)
	}

	for i := range all.Items {
		s := &all.Items[i]
		if s.Status.Ready || !isRequestedSource(pv, s) {
			continue
		}

		p.Recorder.Event(pv, corev1.EventTypeWarning, reasonVolumeHeld, fmt.Sprintf(
			"VolumeSnapshot %s/%s has not been taken yet: the volume is deleted once the snapshot is ready or deleted", s.Metadata.Namespace, s.Metadata.Name))

		return errWaiting
	}

	return nil
}

// isRequestedSource reports whether a persistent volume belongs to the claim that a VolumeSnapshot names, or did so
// until after the VolumeSnapshot was created. A volume that was released earlier may hold another user's data.
func isRequestedSource(pv *corev1.PersistentVolume, s *VolumeSnapshot) bool {
	ref := pv.Spec.ClaimRef
	if ref == nil || ref.Namespace != s.Metadata.Namespace || ref.Name != s.Spec.Source.Claim {
		return false
	}

	since := pv.Status.LastPhaseTransitionTime

	return pv.Status.Phase == corev1.VolumeBound ||
		pv.Status.Phase == corev1.VolumeReleased && since != nil && !since.Before(&s.Metadata.CreationTimestamp)
}

// sourceVolumeHandle returns the handle of the volume to snapshot, even if its claim has been deleted or recreated since
// the VolumeSnapshot was created.
func (p *Provisioner) sourceVolumeHandle(ctx context.Context, s *VolumeSnapshot) (string, error) {
	content, err := p.boundContent(ctx, s)
	if err != nil {
		return "", err
	}

	if content != nil && content.Spec.Source.Volume != "" {
		return content.Spec.Source.Volume, nil
	}

	claim, err := p.Claims(s.Metadata.Namespace).Get(ctx, s.Spec.Source.Claim, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return "", wrapError(err, "get claim", s.Metadata.Namespace+"/"+s.Spec.Source.Claim)
	}

	if err != nil || claim.DeletionTimestamp != nil || s.Metadata.CreationTimestamp.Before(&claim.CreationTimestamp) {
		pv, err := p.findRequestedSource(ctx, s)
		if err != nil {
			return "", err
		}

		if pv != nil {
			return volumeHandle(pv)
		}
	}

	return p.claimVolumeHandle(ctx, s.Metadata.Namespace, s.Spec.Source.Claim)
}

// findRequestedSource returns the oldest persistent volume for which isRequestedSource holds, or nil.
func (p *Provisioner) findRequestedSource(ctx context.Context, s *VolumeSnapshot) (*corev1.PersistentVolume, error) {
	all, err := p.Volumes.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list persistent volumes: %w", err)
	}

	var oldest *corev1.PersistentVolume

	for i := range all.Items {
		pv := &all.Items[i]
		if isRequestedSource(pv, s) && (oldest == nil || pv.CreationTimestamp.Before(&oldest.CreationTimestamp)) {
			oldest = pv
		}
	}

	return oldest, nil
}
