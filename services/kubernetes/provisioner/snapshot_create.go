package provisioner

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"antler/services/kubernetes/csidriver"
)

// snapshotFinalizer protects a VolumeSnapshot and its content while the snapshot may exist.
const snapshotFinalizer = csidriver.DriverName + "/snapshot"

const annotationDefaultSnapshotClass = "snapshot.storage.kubernetes.io/is-default-class"

// contentName returns the name of a VolumeSnapshot's content, and snapshotName the CSI name of its snapshot. Both
// follow external-snapshotter's naming, so that no duplicate is created if it also runs.
func contentName(s *VolumeSnapshot) string {
	if s.Spec.Source.Content != "" {
		return s.Spec.Source.Content
	}

	return "snapcontent-" + string(s.Metadata.UID)
}

func snapshotName(uid types.UID) string { return "snapshot-" + string(uid) }

// snapshotNeedsSync reports whether a VolumeSnapshot may need reconciling. Its metadata cannot rule that out: the
// snapshot-controller may have bound it to a content of this driver, which leaves it without snapshotFinalizer.
func snapshotNeedsSync(*metav1.PartialObjectMetadata) bool { return true }

// syncSnapshot reconciles a VolumeSnapshot. The queue caches only metadata, so it fetches the full object first.
func (p *Provisioner) syncSnapshot(ctx context.Context, o *metav1.PartialObjectMetadata) error {
	p.snapshotMu.Lock()
	defer p.snapshotMu.Unlock()

	s, err := p.getSnapshot(ctx, o.Namespace, o.Name)
	if err != nil || s == nil {
		return err
	}

	if s.Metadata.DeletionTimestamp != nil {
		return p.finalizeSnapshot(ctx, s)
	}

	if s.Status.Ready {
		return nil
	}

	err = p.prepareSnapshot(ctx, s)
	if err == nil || isTransient(err) {
		return err
	}

	return withFollowUp(err, p.recordSnapshotError(ctx, s, err))
}

// prepareSnapshot makes a VolumeSnapshot ready, unless it belongs to another driver.
func (p *Provisioner) prepareSnapshot(ctx context.Context, s *VolumeSnapshot) error {
	if s.Spec.Source.Content != "" {
		return p.bindSnapshot(ctx, s)
	}

	class, handle, err := p.snapshotSource(ctx, s)
	if err != nil || class == nil {
		return err
	}

	return p.createSnapshot(ctx, s, class, handle)
}

// snapshotSource returns the class of a VolumeSnapshot and the handle of its source volume. The class is nil if the
// VolumeSnapshot belongs to another driver.
func (p *Provisioner) snapshotSource(ctx context.Context, s *VolumeSnapshot) (*VolumeSnapshotClass, string, error) {
	if s.Spec.Class == "" {
		return p.defaultSnapshotSource(ctx, s)
	}

	class, err := p.snapshotClass(ctx, s.Spec.Class)
	if err != nil || class == nil {
		return nil, "", err
	}

	handle, err := p.sourceVolumeHandle(ctx, s)

	return class, handle, err
}

// defaultSnapshotSource handles a VolumeSnapshot without a class. It belongs to the driver of the claim's volume and
// uses that driver's default class.
func (p *Provisioner) defaultSnapshotSource(ctx context.Context, s *VolumeSnapshot) (*VolumeSnapshotClass, string, error) {
	handle, err := p.sourceVolumeHandle(ctx, s)
	if errors.Is(err, errOtherDriver) {
		return nil, "", nil
	}

	if err != nil {
		return nil, "", err
	}

	class, err := p.defaultSnapshotClass(ctx)

	return class, handle, err
}

// snapshotClass returns a VolumeSnapshotClass, or nil if it belongs to another driver.
func (p *Provisioner) snapshotClass(ctx context.Context, name string) (*VolumeSnapshotClass, error) {
	var class VolumeSnapshotClass

	err := p.Snapshots.Get(ctx, ObjectKey{Resource: resourceClasses, Name: name}, &class)
	if err != nil {
		return nil, wrapError(err, "get VolumeSnapshotClass", name)
	}

	if class.Driver != csidriver.DriverName {
		return nil, nil
	}

	return &class, nil
}

// defaultSnapshotClass returns this driver's default class. A missing default is an error, because no other driver can
// take the snapshot.
func (p *Provisioner) defaultSnapshotClass(ctx context.Context) (*VolumeSnapshotClass, error) {
	var all struct {
		Items []VolumeSnapshotClass `json:"items"`
	}

	if err := p.Snapshots.Get(ctx, ObjectKey{Resource: resourceClasses}, &all); err != nil {
		return nil, fmt.Errorf("list VolumeSnapshotClasses: %w", err)
	}

	for _, class := range all.Items {
		if class.Driver == csidriver.DriverName && class.Metadata.Annotations[annotationDefaultSnapshotClass] == "true" {
			return &class, nil
		}
	}

	return nil, fmt.Errorf("spec.volumeSnapshotClassName is empty and driver %s has no default VolumeSnapshotClass: specify a class, or annotate one with %s: \"true\"",
		csidriver.DriverName, annotationDefaultSnapshotClass)
}

// createSnapshot records in the API server that a snapshot may exist, creates it with the driver, and then marks it
// ready.
func (p *Provisioner) createSnapshot(ctx context.Context, s *VolumeSnapshot, class *VolumeSnapshotClass, handle string) error {
	if err := p.addSnapshotFinalizer(ctx, s); err != nil {
		return err
	}

	if err := p.createContent(ctx, s, class, handle); err != nil {
		return err
	}

	resp, err := p.Driver.CreateSnapshot(ctx, &csi.CreateSnapshotRequest{
		Name: snapshotName(s.Metadata.UID), SourceVolumeId: handle, Parameters: class.Parameters,
	})
	if err != nil {
		return err
	}

	if err := p.markSnapshotReady(ctx, s, resp.GetSnapshot()); err != nil {
		return err
	}

	p.Recorder.Eventf(eventObject(s), corev1.EventTypeNormal, "SnapshotReady", "created snapshot %s", resp.GetSnapshot().GetSnapshotId())

	return nil
}

// markSnapshotReady records the snapshot in the status of the content and of the VolumeSnapshot.
func (p *Provisioner) markSnapshotReady(ctx context.Context, s *VolumeSnapshot, snapshot *csi.Snapshot) error {
	created := snapshot.GetCreationTime().AsTime()

	err := p.Snapshots.Write(ctx, http.MethodPatch, contentKey(contentName(s)), patch{"status": patch{
		"snapshotHandle": snapshot.GetSnapshotId(), "creationTime": created.UnixNano(), "restoreSize": snapshot.GetSizeBytes(), "readyToUse": true,
		"error": nil,
	}}, "status")
	if err != nil {
		return wrapError(err, "update status of VolumeSnapshotContent", contentName(s))
	}

	err = p.Snapshots.Write(ctx, http.MethodPatch, snapshotKey(s), newPatch(s.Metadata.UID, nil, patch{"status": patch{
		"boundVolumeSnapshotContentName": contentName(s), "creationTime": created.UTC().Format(time.RFC3339),
		"restoreSize": strconv.FormatInt(snapshot.GetSizeBytes(), 10), "readyToUse": true, "error": nil,
	}}), "status")

	return wrapError(err, "update status of VolumeSnapshot", s.Metadata.Namespace+"/"+s.Metadata.Name)
}

func snapshotKey(s *VolumeSnapshot) ObjectKey {
	return ObjectKey{resourceSnapshots, s.Metadata.Namespace, s.Metadata.Name}
}

// eventObject returns the object on which the events of a VolumeSnapshot are recorded.
func eventObject(s *VolumeSnapshot) *metav1.PartialObjectMetadata {
	o := newPartialObject("VolumeSnapshot")
	o.ObjectMeta = s.Metadata

	return o
}

// createContent creates the VolumeSnapshotContent. An existing one, which the snapshot-controller may have created,
// must belong to this VolumeSnapshot.
func (p *Provisioner) createContent(ctx context.Context, s *VolumeSnapshot, class *VolumeSnapshotClass, handle string) error {
	err := p.Snapshots.Write(ctx, http.MethodPost, ObjectKey{Resource: resourceContents}, map[string]any{
		"apiVersion": snapshotVersion().String(), "kind": "VolumeSnapshotContent",
		"metadata": map[string]any{"name": contentName(s), "finalizers": []string{snapshotFinalizer}},
		"spec": map[string]any{
			"deletionPolicy": class.DeletionPolicy, "driver": csidriver.DriverName, "volumeSnapshotClassName": class.Metadata.Name,
			"source": map[string]any{"volumeHandle": handle},
			"volumeSnapshotRef": map[string]any{
				"apiVersion": snapshotVersion().String(), "kind": "VolumeSnapshot",
				"namespace": s.Metadata.Namespace, "name": s.Metadata.Name, "uid": s.Metadata.UID,
			},
		},
	})
	if !apierrors.IsAlreadyExists(err) {
		return wrapError(err, "create VolumeSnapshotContent", contentName(s))
	}

	existing, err := p.boundContent(ctx, s)
	if err != nil {
		return err
	}

	if existing == nil {
		return fmt.Errorf("VolumeSnapshotContent %s already exists and was not created for this VolumeSnapshot: delete it", contentName(s))
	}

	return p.reserveContent(ctx, s, existing)
}

// addSnapshotFinalizer adds the finalizer if it is missing and can still be added.
func (p *Provisioner) addSnapshotFinalizer(ctx context.Context, s *VolumeSnapshot) error {
	if hasFinalizer(s.Metadata, snapshotFinalizer) || s.Metadata.DeletionTimestamp != nil {
		return nil
	}

	err := p.Snapshots.Write(ctx, http.MethodPatch, snapshotKey(s), replaceFinalizersPatch(s.Metadata, append(slices.Clone(s.Metadata.Finalizers), snapshotFinalizer)))

	return wrapError(err, "add finalizer to VolumeSnapshot", s.Metadata.Namespace+"/"+s.Metadata.Name)
}

// replaceFinalizersPatch returns a merge patch that replaces all finalizers, because merge patches cannot merge lists.
// The API server rejects it if the object was modified concurrently.
func replaceFinalizersPatch(m metav1.ObjectMeta, finalizers []string) patch {
	return newPatch(m.UID, map[string]any{"resourceVersion": m.ResourceVersion, "finalizers": finalizers}, nil)
}

func without(finalizers []string, remove ...string) []string {
	return slices.DeleteFunc(slices.Clone(finalizers), func(f string) bool { return slices.Contains(remove, f) })
}
