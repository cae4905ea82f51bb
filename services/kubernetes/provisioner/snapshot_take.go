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

	"antler/services/kubernetes"
)

// snapshotFinalizer is on a VolumeSnapshot and its content while there may be a
// snapshot.
const snapshotFinalizer = kubernetes.DriverName + "/snapshot"

const annotationDefaultSnapshotClass = "snapshot.storage.kubernetes.io/is-default-class"

// contentName is the name of a VolumeSnapshot's content, and snapshotName that by
// which the driver knows the snapshot. They have external-snapshotter's names, so
// that no second one is made where that runs as well.
func contentName(s *VolumeSnapshot) string {
	if s.Spec.Source.Content != "" {
		return s.Spec.Source.Content
	}

	return "snapcontent-" + string(s.Metadata.UID)
}

func snapshotName(uid types.UID) string { return "snapshot-" + string(uid) }

// snapshotNeedsSync reports whether there may be something to do about one.
func snapshotNeedsSync(o *metav1.PartialObjectMetadata) bool {
	return o.DeletionTimestamp == nil || hasFinalizer(o.ObjectMeta, snapshotFinalizer)
}

// syncSnapshot does what is to be done about a VolumeSnapshot. The queue has only
// what all objects have.
func (p *Provisioner) syncSnapshot(ctx context.Context, o *metav1.PartialObjectMetadata) error {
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

	if s.Spec.Source.Content != "" {
		return p.bindSnapshot(ctx, s)
	}

	class, handle, err := p.snapshotSource(ctx, s)
	if err != nil || class == nil {
		return err
	}

	return p.createSnapshot(ctx, s, class, handle)
}

// snapshotSource returns the class of a VolumeSnapshot and the handle of the volume
// that it is to be of; no class if it is another driver's.
func (p *Provisioner) snapshotSource(ctx context.Context, s *VolumeSnapshot) (*VolumeSnapshotClass, string, error) {
	if s.Spec.Class == "" {
		return p.defaultSnapshotSource(ctx, s)
	}

	class, err := p.snapshotClass(ctx, s.Spec.Class)
	if err != nil || class == nil {
		return nil, "", err
	}

	handle, err := p.claimVolumeHandle(ctx, s.Metadata.Namespace, s.Spec.Source.Claim)

	return class, handle, err
}

// defaultSnapshotSource is for a VolumeSnapshot without a class: it is for the driver that has
// the claim's volume, by that driver's default class.
func (p *Provisioner) defaultSnapshotSource(ctx context.Context, s *VolumeSnapshot) (*VolumeSnapshotClass, string, error) {
	handle, err := p.claimVolumeHandle(ctx, s.Metadata.Namespace, s.Spec.Source.Claim)
	if errors.Is(err, errOtherDriver) {
		return nil, "", nil
	}

	if err != nil {
		return nil, "", err
	}

	class, err := p.defaultSnapshotClass(ctx)

	return class, handle, err
}

// snapshotClass returns nil for one that is another driver's.
func (p *Provisioner) snapshotClass(ctx context.Context, name string) (*VolumeSnapshotClass, error) {
	var class VolumeSnapshotClass

	err := p.Snapshots.Get(ctx, ObjectKey{Resource: resourceClasses, Name: name}, &class)
	if err != nil {
		return nil, wrapError(err, "get VolumeSnapshotClass", name)
	}

	if class.Driver != kubernetes.DriverName {
		return nil, nil
	}

	return &class, nil
}

// defaultSnapshotClass is this driver's. Without one nobody could take the snapshot.
func (p *Provisioner) defaultSnapshotClass(ctx context.Context) (*VolumeSnapshotClass, error) {
	var all struct {
		Items []VolumeSnapshotClass `json:"items"`
	}

	if err := p.Snapshots.Get(ctx, ObjectKey{Resource: resourceClasses}, &all); err != nil {
		return nil, fmt.Errorf("list VolumeSnapshotClasses: %w", err)
	}

	for _, class := range all.Items {
		if class.Driver == kubernetes.DriverName && class.Metadata.Annotations[annotationDefaultSnapshotClass] == "true" {
			return &class, nil
		}
	}

	return nil, fmt.Errorf("spec.volumeSnapshotClassName is empty, and no VolumeSnapshotClass of driver %s is its default: name one, or annotate one with %s: \"true\"",
		kubernetes.DriverName, annotationDefaultSnapshotClass)
}

// createSnapshot has the driver take it, between telling the API server that there
// may be one and that there is one.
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

	p.Recorder.Eventf(eventObject(s), corev1.EventTypeNormal, "SnapshotReady", "took snapshot %s", resp.GetSnapshot().GetSnapshotId())

	return nil
}

// markSnapshotReady writes down what is known of a VolumeSnapshot's snapshot.
func (p *Provisioner) markSnapshotReady(ctx context.Context, s *VolumeSnapshot, snapshot *csi.Snapshot) error {
	created := snapshot.GetCreationTime().AsTime()

	err := p.Snapshots.Write(ctx, http.MethodPatch, ObjectKey{Resource: resourceContents, Name: contentName(s)}, patch{"status": patch{
		"snapshotHandle": snapshot.GetSnapshotId(), "creationTime": created.UnixNano(), "restoreSize": snapshot.GetSizeBytes(), "readyToUse": true,
	}}, "status")
	if err != nil {
		return wrapError(err, "write the status of VolumeSnapshotContent", contentName(s))
	}

	err = p.Snapshots.Write(ctx, http.MethodPatch, snapshotKey(s), newPatch(s.Metadata.UID, nil, patch{"status": patch{
		"boundVolumeSnapshotContentName": contentName(s), "creationTime": created.UTC().Format(time.RFC3339),
		"restoreSize": strconv.FormatInt(snapshot.GetSizeBytes(), 10), "readyToUse": true,
	}}), "status")

	return wrapError(err, "write the status of VolumeSnapshot", s.Metadata.Namespace+"/"+s.Metadata.Name)
}

func snapshotKey(s *VolumeSnapshot) ObjectKey {
	return ObjectKey{resourceSnapshots, s.Metadata.Namespace, s.Metadata.Name}
}

// eventObject is what an event is about.
func eventObject(s *VolumeSnapshot) *metav1.PartialObjectMetadata {
	o := newPartialObject("VolumeSnapshot")
	o.ObjectMeta = s.Metadata

	return o
}

// createContent makes the VolumeSnapshotContent. One that is there already must
// be this VolumeSnapshot's.
func (p *Provisioner) createContent(ctx context.Context, s *VolumeSnapshot, class *VolumeSnapshotClass, handle string) error {
	err := p.Snapshots.Write(ctx, http.MethodPost, ObjectKey{Resource: resourceContents}, map[string]any{
		"apiVersion": snapshotVersion().String(), "kind": "VolumeSnapshotContent",
		"metadata": map[string]any{"name": contentName(s), "finalizers": []string{snapshotFinalizer}},
		"spec": map[string]any{
			"deletionPolicy": class.DeletionPolicy, "driver": kubernetes.DriverName, "volumeSnapshotClassName": class.Metadata.Name,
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

	existing, err := p.getContent(ctx, contentName(s))
	if err != nil {
		return err
	}

	if existing == nil || existing.Spec.Ref.UID != s.Metadata.UID || existing.Spec.Driver != kubernetes.DriverName {
		return fmt.Errorf("VolumeSnapshotContent %s: somebody else has made it, and not for this VolumeSnapshot: delete it", contentName(s))
	}

	return nil
}

// addSnapshotFinalizer puts the finalizer on, unless it is there.
func (p *Provisioner) addSnapshotFinalizer(ctx context.Context, s *VolumeSnapshot) error {
	if hasFinalizer(s.Metadata, snapshotFinalizer) {
		return nil
	}

	err := p.Snapshots.Write(ctx, http.MethodPatch, snapshotKey(s), replaceFinalizersPatch(s.Metadata, append(slices.Clone(s.Metadata.Finalizers), snapshotFinalizer)))

	return wrapError(err, "put the finalizer on VolumeSnapshot", s.Metadata.Namespace+"/"+s.Metadata.Name)
}

// replaceFinalizersPatch replaces all finalizers, as a merge patch does with lists; the
// API server refuses it if anybody has changed the object meanwhile.
func replaceFinalizersPatch(m metav1.ObjectMeta, finalizers []string) patch {
	return newPatch(m.UID, map[string]any{"resourceVersion": m.ResourceVersion, "finalizers": finalizers}, nil)
}

func without(finalizers []string, finalizer string) []string {
	return slices.DeleteFunc(slices.Clone(finalizers), func(f string) bool { return f == finalizer })
}
