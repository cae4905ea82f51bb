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

// finalizeSnapshot cleans up a VolumeSnapshot that is being deleted. It deletes the snapshot first, if the policy
// requires that, and releases the objects that refer to it last.
func (p *Provisioner) finalizeSnapshot(ctx context.Context, s *VolumeSnapshot) error {
	if !hasFinalizer(s.Metadata, snapshotFinalizer) {
		return nil
	}

	content, err := p.getContent(ctx, contentName(s))
	if err != nil {
		return err
	}

	// There is no content if the VolumeSnapshot was deleted before anything was created.
	if content != nil && content.Spec.Ref.UID == s.Metadata.UID && content.Spec.Driver == csidriver.DriverName {
		if err := p.deleteBoundContent(ctx, content); err != nil {
			return err
		}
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

		err := p.Snapshots.Write(ctx, http.MethodDelete, ObjectKey{Resource: resourceContents, Name: content.Metadata.Name},
			metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(content.Metadata.UID))})
		if err != nil && !apierrors.IsNotFound(err) {
			return wrapError(err, "delete VolumeSnapshotContent", content.Metadata.Name)
		}
	}

	return p.finalizeContent(ctx, content)
}

// finalizeContent removes the finalizer from a content that is being deleted. It deletes the snapshot first, if the
// policy requires that.
func (p *Provisioner) finalizeContent(ctx context.Context, content *VolumeSnapshotContent) error {
	if content.Spec.DeletionPolicy == deletionPolicyDelete {
		if err := p.deleteSnapshot(ctx, content); err != nil {
			return err
		}
	}

	// Fetch the content again, because the delete request modified it.
	current, err := p.getContent(ctx, content.Metadata.Name)
	if err != nil || current == nil || !hasFinalizer(current.Metadata, snapshotFinalizer) {
		return err
	}

	err = p.Snapshots.Write(ctx, http.MethodPatch, ObjectKey{Resource: resourceContents, Name: current.Metadata.Name},
		replaceFinalizersPatch(current.Metadata, without(current.Metadata.Finalizers, snapshotFinalizer)))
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

// contentNeedsSync reports whether a VolumeSnapshotContent may need reconciling.
func contentNeedsSync(o *metav1.PartialObjectMetadata) bool {
	return o.DeletionTimestamp != nil && hasFinalizer(o.ObjectMeta, snapshotFinalizer)
}

// syncContent finalizes a retained content that is deleted after its VolumeSnapshot. If the VolumeSnapshot still
// exists, the content is finalized together with it.
func (p *Provisioner) syncContent(ctx context.Context, o *metav1.PartialObjectMetadata) error {
	content, err := p.getContent(ctx, o.Name)
	if err != nil || content == nil || content.Metadata.DeletionTimestamp == nil {
		return err
	}

	s, err := p.getSnapshot(ctx, content.Spec.Ref.Namespace, content.Spec.Ref.Name)
	if err != nil {
		return err
	}

	if s != nil && s.Metadata.UID == content.Spec.Ref.UID {
		if s.Metadata.DeletionTimestamp != nil {
			// Requeue: the content gets no watch event when the VolumeSnapshot disappears.
			return errAwaitingDeletion
		}

		return nil
	}

	return p.finalizeContent(ctx, content)
}
