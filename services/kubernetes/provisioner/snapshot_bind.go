package provisioner

import (
	"context"
	"fmt"
	"net/http"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"

	"antler/services/kubernetes/csidriver"
)

// bindSnapshot binds a VolumeSnapshot to the pre-provisioned content that it names, which an administrator created for
// an existing snapshot.
func (p *Provisioner) bindSnapshot(ctx context.Context, s *VolumeSnapshot) error {
	content, err := p.getContent(ctx, s.Spec.Source.Content)
	if err != nil {
		return err
	}

	if content == nil {
		return fmt.Errorf("spec.source.volumeSnapshotContentName: VolumeSnapshotContent %s does not exist yet", s.Spec.Source.Content)
	}

	if content.Spec.Driver != csidriver.DriverName {
		return nil
	}

	if !isPreProvisionedFor(content, s) {
		return fmt.Errorf("VolumeSnapshotContent %s is not pre-provisioned for this VolumeSnapshot: an administrator must create one with spec.source.snapshotHandle and with spec.volumeSnapshotRef %s/%s",
			content.Metadata.Name, s.Metadata.Namespace, s.Metadata.Name)
	}

	snapshot, err := p.findSnapshot(ctx, content.Spec.Source.Handle)
	if err != nil {
		return fmt.Errorf("VolumeSnapshotContent %s: %w", content.Metadata.Name, err)
	}

	if err := p.addSnapshotFinalizer(ctx, s); err != nil {
		return err
	}

	if err := p.reserveContent(ctx, s, content); err != nil {
		return err
	}

	if err := p.markSnapshotReady(ctx, s, snapshot); err != nil {
		return err
	}

	p.Recorder.Eventf(eventObject(s), corev1.EventTypeNormal, "SnapshotReady", "bound to snapshot %s", snapshot.GetSnapshotId())

	return nil
}

// isPreProvisionedFor reports whether the content was created for this VolumeSnapshot. A user who can write
// VolumeSnapshots must not gain access to other users' snapshots through one.
func isPreProvisionedFor(content *VolumeSnapshotContent, s *VolumeSnapshot) bool {
	ref := content.Spec.Ref

	return content.Spec.Source.Handle != "" && ref.Namespace == s.Metadata.Namespace && ref.Name == s.Metadata.Name &&
		(ref.UID == "" || ref.UID == s.Metadata.UID)
}

func (p *Provisioner) findSnapshot(ctx context.Context, handle string) (*csi.Snapshot, error) {
	found, err := p.Driver.ListSnapshots(ctx, &csi.ListSnapshotsRequest{SnapshotId: handle})
	if err != nil {
		return nil, err
	}

	if len(found.GetEntries()) == 0 {
		return nil, fmt.Errorf("spec.source.snapshotHandle: snapshot %.300q not found", handle)
	}

	return found.GetEntries()[0].GetSnapshot(), nil
}

// reserveContent binds the content to the VolumeSnapshot's UID and adds the finalizer. No other VolumeSnapshot can then
// use it, not even a later one with the same name.
func (p *Provisioner) reserveContent(ctx context.Context, s *VolumeSnapshot, content *VolumeSnapshotContent) error {
	// A content that is being deleted accepts no new finalizer.
	if content.Spec.Ref.UID == s.Metadata.UID && (hasFinalizer(content.Metadata, snapshotFinalizer) || awaitsFinalizing(content.Metadata)) {
		return nil
	}

	change := replaceFinalizersPatch(content.Metadata, append(without(content.Metadata.Finalizers, snapshotFinalizer), snapshotFinalizer))
	change["spec"] = patch{"volumeSnapshotRef": patch{"uid": s.Metadata.UID}}

	err := p.Snapshots.Write(ctx, http.MethodPatch, contentKey(content.Metadata.Name), change)

	return wrapError(err, "reserve VolumeSnapshotContent", content.Metadata.Name)
}
