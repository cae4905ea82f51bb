package controlplane

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// StartSnapshotController starts external-snapshotter's snapshot-controller, which needs the VolumeSnapshot CRDs. The
// caller must call the returned function to stop it.
func (c *ControlPlane) StartSnapshotController() (func(), error) {
	p, err := startProgram(c.path("snapshot-controller.log"), c.Dir, filepath.Join(c.Bin, "snapshot-controller"),
		"--kubeconfig="+c.path("manager.kubeconfig"), "--kube-api-qps=200", "--kube-api-burst=400")
	if err != nil {
		return nil, err
	}

	return p.stop, nil
}

// AwaitControllerFinalizer waits until the snapshot-controller has bound a VolumeSnapshot and put its finalizer on the
// content. It returns the content's name.
func (c *ControlPlane) AwaitControllerFinalizer(ctx context.Context, name string) (string, error) {
	var content metav1.PartialObjectMetadata

	err := Await(ctx, "the snapshot-controller protects the content of VolumeSnapshot "+name, func() error {
		bound, err := c.contentOf(ctx, name)
		if err == nil {
			err = c.read(ctx, &content, "volumesnapshotcontents", bound)
		}

		if err == nil && !slices.Contains(content.Finalizers, "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection") {
			err = fmt.Errorf("content %q has the finalizers %v", bound, content.Finalizers)
		}

		return err
	})

	return content.Name, err
}

// SnapshotError returns the message in a VolumeSnapshot's status.error, or "".
func (c *ControlPlane) SnapshotError(ctx context.Context, name string) (string, error) {
	var snapshot struct {
		Status struct {
			Error struct {
				Message string `json:"message"`
			} `json:"error"`
		} `json:"status"`
	}

	err := c.read(ctx, &snapshot, "namespaces", Namespace, "volumesnapshots", name)

	return snapshot.Status.Error.Message, err
}

// PatchSnapshotObject applies a merge patch to a VolumeSnapshotClass or a VolumeSnapshotContent.
func (c *ControlPlane) PatchSnapshotObject(ctx context.Context, resource, name string, patch map[string]any) error {
	content, err := json.Marshal(patch)
	if err != nil {
		return err
	}

	return c.Admin.RESTClient().Patch(types.MergePatchType).AbsPath(snapshotsPath, resource, name).Body(content).Do(ctx).Error()
}

// DeleteSnapshot requests the deletion of a VolumeSnapshot, and does not wait for it.
func (c *ControlPlane) DeleteSnapshot(ctx context.Context, name string) error {
	return c.delete(ctx, "namespaces", Namespace, "volumesnapshots", name)
}
