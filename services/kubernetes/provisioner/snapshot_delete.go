package provisioner

import (
	"context"
	"net/http"

	"github.com/container-storage-interface/spec/lib/go/csi"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// deletionPolicyDelete is the policy that deletes a snapshot together with its VolumeSnapshotContent.
const deletionPolicyDelete = "Delete"

// sidecarFinalizer is added to every bound content by the snapshot-controller, if one runs, but removed only by the
// driver's sidecar (external-snapshotter, pkg/sidecar-controller). The provisioner takes that sidecar's place.
const sidecarFinalizer = "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection"

// finalizeSnapshot cleans up a VolumeSnapshot that is being deleted, once no claim needs it. It deletes the snapshot
// first, if the policy requires that, and releases the objects that refer to it last.
func (p *Provisioner) finalizeSnapshot(ctx context.Context, s *VolumeSnapshot) error {
	content, err := p.boundContent(ctx, s)
	if err != nil {
		return err
	}

	// There is no content if the VolumeSnapshot is another driver's, or was deleted before anything was created.
	if content != nil {
		if err := p.holdSnapshot(ctx, s); err != nil {
			return err
		}

		if err := p.deleteBoundContent(ctx, content); err != nil {
			return err
		}
	}

	if !hasFinalizer(s.Metadata, snapshotFinalizer) {
		return nil
	}

	err = p.Snapshots.Write(ctx, http.MethodPatch, snapshotKey(s), replaceFinalizersPatch(s.Metadata, without(s.Metadata.Finalizers, snapshotFinalizer)))
	if apierrors.IsNotFound(err) {
		return nil
	}

	return wrapError(err, "remove finalizer from VolumeSnapshot", s.Metadata.Namespace+"/"+s.Metadata.Name)
}

// deleteBoundContent deletes the content and the snapshot of a deleted VolumeSnapshot, unless the deletion policy
// retains them.
func (p *Provisioner) deleteBoundContent(ctx context.Context, content *VolumeSnapshotContent) error {
	if content.Metadata.DeletionTimestamp == nil {
		if content.Spec.DeletionPolicy != deletionPolicyDelete {
			return nil
		}

		err := p.Snapshots.Write(ctx, http.MethodDelete, contentKey(content.Metadata.Name),
			metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(content.Metadata.UID))})
		if err != nil && !apierrors.IsNotFound(err) {
			return wrapError(err, "delete VolumeSnapshotContent", content.Metadata.Name)
		}
	}

	return p.finalizeContent(ctx, content)
}

// finalizeContent removes the finalizers from a content that is being deleted. It deletes the snapshot first, if the
// policy requires that.
func (p *Provisioner) finalizeContent(ctx context.Context, content *VolumeSnapshotContent) error {
	if content.Spec.DeletionPolicy == deletionPolicyDelete {
		if err := p.deleteSnapshot(ctx, content); err != nil {
			return err
		}
	}

	// Fetch the content again, because the delete request modified it.
	current, err := p.getContent(ctx, content.Metadata.Name)
	if err != nil || current == nil || !awaitsFinalizing(current.Metadata) {
		return err
	}

	err = p.Snapshots.Write(ctx, http.MethodPatch, contentKey(current.Metadata.Name),
		replaceFinalizersPatch(current.Metadata, without(current.Metadata.Finalizers, snapshotFinalizer, sidecarFinalizer)))
	if apierrors.IsNotFound(err) {
		return nil
	}

	return wrapError(err, "remove finalizer from VolumeSnapshotContent", current.Metadata.Name)
}

// deleteSnapshot deletes a content's snapshot, even if its handle was never recorded.
func (p *Provisioner) deleteSnapshot(ctx context.Context, content *VolumeSnapshotContent) error {
	handle := content.Status.Handle
	if handle == "" {
		handle = content.Spec.Source.Handle
	}

	if handle == "" {
		found, err := p.Driver.FindSnapshotHandle(ctx, snapshotName(content.Spec.Ref.UID))
		if err != nil {
			return err
		}

		handle = found
	}

	if handle == "" {
		return nil
	}

	_, err := p.Driver.DeleteSnapshot(ctx, &csi.DeleteSnapshotRequest{SnapshotId: handle})

	return err
}

// awaitsFinalizing reports whether a content is being deleted and has a finalizer that its driver must remove.
func awaitsFinalizing(m metav1.ObjectMeta) bool {
	return m.DeletionTimestamp != nil && (hasFinalizer(m, snapshotFinalizer) || hasFinalizer(m, sidecarFinalizer))
}

// contentNeedsSync reports whether a VolumeSnapshotContent may need reconciling.
func contentNeedsSync(o *metav1.PartialObjectMetadata) bool { return awaitsFinalizing(o.ObjectMeta) }

// syncContent finalizes a content of this driver that is being deleted, unless its VolumeSnapshot remains in use.
func (p *Provisioner) syncContent(ctx context.Context, o *metav1.PartialObjectMetadata) error {
	p.snapshotMu.Lock()
	defer p.snapshotMu.Unlock()

	content, err := p.getContent(ctx, o.Name)
	if err != nil || content == nil || content.Spec.Driver != csidriver.DriverName || !awaitsFinalizing(content.Metadata) {
		return err
	}

	s, err := p.getSnapshot(ctx, content.Spec.Ref.Namespace, content.Spec.Ref.Name)
	if err != nil {
		return err
	}

	if s != nil && s.Metadata.UID == content.Spec.Ref.UID {
		// finalizeSnapshot finalizes the content when the VolumeSnapshot is deleted.
		if s.Metadata.DeletionTimestamp == nil {
			return nil
		}

		// Do not wait for the VolumeSnapshot to disappear: the snapshot-controller keeps it until the content has.
		if err := p.holdSnapshot(ctx, s); err != nil {
			return err
		}
	}

	return p.finalizeContent(ctx, content)
}
