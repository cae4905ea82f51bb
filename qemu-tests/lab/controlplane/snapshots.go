package controlplane

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// snapshotsPath is the API path of the kinds that InstallSnapshotCRDs installs.
const snapshotsPath = "/apis/snapshot.storage.k8s.io/v1"

// InstallSnapshotCRDs installs the VolumeSnapshot CRDs from dir, and waits until the API server serves them.
func (c *ControlPlane) InstallSnapshotCRDs(ctx context.Context, dir string) error {
	for _, plural := range []string{"volumesnapshotclasses", "volumesnapshotcontents", "volumesnapshots"} {
		content, err := os.ReadFile(filepath.Join(dir, "snapshot.storage.k8s.io_"+plural+".yaml"))
		if err != nil {
			return err
		}

		content, err = yaml.ToJSON(content)
		if err != nil {
			return err
		}

		if err := c.post(ctx, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", content); err != nil {
			return fmt.Errorf("install the CRD of %s: %w", plural, err)
		}

		err = Await(ctx, plural+" are served", func() error {
			return c.Admin.RESTClient().Get().AbsPath(snapshotsPath, plural).Do(ctx).Error()
		})
		if err != nil {
			return err
		}
	}

	return nil
}

func (c *ControlPlane) post(ctx context.Context, path string, content []byte) error {
	return c.Admin.RESTClient().Post().AbsPath(path).SetHeader("Content-Type", "application/json").Body(content).Do(ctx).Error()
}

// CreateSnapshotClass creates a VolumeSnapshotClass for the driver, with the deletion policy.
func (c *ControlPlane) CreateSnapshotClass(ctx context.Context, name, driver, policy string) error {
	return c.createObject(ctx, "volumesnapshotclasses", map[string]any{
		"kind": "VolumeSnapshotClass", "metadata": map[string]any{"name": name}, "driver": driver, "deletionPolicy": policy,
	})
}

// CreateStaticSnapshot creates a VolumeSnapshot and a pre-provisioned VolumeSnapshotContent for an existing snapshot
// of the driver. The deletion policy is Delete.
func (c *ControlPlane) CreateStaticSnapshot(ctx context.Context, name, driver, handle string) error {
	err := c.createObject(ctx, "volumesnapshotcontents", map[string]any{
		"kind": "VolumeSnapshotContent", "metadata": map[string]any{"name": name},
		"spec": map[string]any{
			"driver": driver, "deletionPolicy": "Delete", "source": map[string]any{"snapshotHandle": handle},
			"volumeSnapshotRef": map[string]any{"namespace": Namespace, "name": name},
		},
	})
	if err != nil {
		return err
	}

	return c.createObject(ctx, "namespaces/"+Namespace+"/volumesnapshots", map[string]any{
		"kind": "VolumeSnapshot", "metadata": map[string]any{"name": name},
		"spec": map[string]any{"source": map[string]any{"volumeSnapshotContentName": name}},
	})
}

// CreateSnapshot creates a VolumeSnapshot of a claim's volume.
func (c *ControlPlane) CreateSnapshot(ctx context.Context, name, class, claim string) error {
	return c.createObject(ctx, "namespaces/"+Namespace+"/volumesnapshots", map[string]any{
		"kind": "VolumeSnapshot", "metadata": map[string]any{"name": name},
		"spec": map[string]any{"volumeSnapshotClassName": class, "source": map[string]any{"persistentVolumeClaimName": claim}},
	})
}

func (c *ControlPlane) createObject(ctx context.Context, path string, createObject map[string]any) error {
	createObject["apiVersion"] = "snapshot.storage.k8s.io/v1"

	content, err := json.Marshal(createObject)
	if err != nil {
		return err
	}

	return c.post(ctx, snapshotsPath+"/"+path, content)
}

// SnapshotContent is the part of a VolumeSnapshotContent that the tests check.
type SnapshotContent struct {
	Spec struct {
		Driver string `json:"driver"`
		Source struct {
			VolumeHandle string `json:"volumeHandle"`
		} `json:"source"`
	} `json:"spec"`
	Status struct {
		SnapshotHandle string `json:"snapshotHandle"`
		ReadyToUse     bool   `json:"readyToUse"`
	} `json:"status"`
}

// AwaitSnapshot waits until a VolumeSnapshot is ready, and returns its content.
func (c *ControlPlane) AwaitSnapshot(ctx context.Context, name string) (SnapshotContent, error) {
	var (
		snapshot struct {
			Status struct {
				Content string `json:"boundVolumeSnapshotContentName"`
				Ready   bool   `json:"readyToUse"`
				Size    string `json:"restoreSize"`
			} `json:"status"`
		}
		content SnapshotContent
	)

	err := Await(ctx, "VolumeSnapshot "+name+" is ready", func() error {
		err := c.read(ctx, &snapshot, "namespaces", Namespace, "volumesnapshots", name)
		if err == nil && !snapshot.Status.Ready {
			err = fmt.Errorf("its status is %+v", snapshot.Status)
		}

		return err
	})
	if err != nil {
		return content, err
	}

	return content, c.read(ctx, &content, "volumesnapshotcontents", snapshot.Status.Content)
}

// RemoveRetained deletes a VolumeSnapshot, and then the content that was retained.
func (c *ControlPlane) RemoveRetained(ctx context.Context, name string) error {
	content, err := c.contentOf(ctx, name)
	if err != nil {
		return err
	}

	if err := c.delete(ctx, "namespaces", Namespace, "volumesnapshots", name); err != nil {
		return err
	}

	err = Await(ctx, "VolumeSnapshot "+name+" is gone", func() error {
		_, err := c.contentOf(ctx, name)
		if apierrors.IsNotFound(err) {
			return nil
		}

		return errors.Join(err, errors.New("it still exists"))
	})
	if err != nil {
		return err
	}

	if err := c.delete(ctx, "volumesnapshotcontents", content); err != nil {
		return err
	}

	return c.AwaitNoSnapshots(ctx)
}

// contentOf returns the name of the content to which a VolumeSnapshot is bound.
func (c *ControlPlane) contentOf(ctx context.Context, name string) (string, error) {
	var snapshot struct {
		Status struct {
			Content string `json:"boundVolumeSnapshotContentName"`
		} `json:"status"`
	}

	err := c.read(ctx, &snapshot, "namespaces", Namespace, "volumesnapshots", name)

	return snapshot.Status.Content, err
}

func (c *ControlPlane) delete(ctx context.Context, path ...string) error {
	return c.Admin.RESTClient().Delete().AbsPath(append([]string{snapshotsPath}, path...)...).Do(ctx).Error()
}

// RemoveSnapshot deletes a VolumeSnapshot and waits until it and all contents are
// gone.
func (c *ControlPlane) RemoveSnapshot(ctx context.Context, name string) error {
	if err := c.delete(ctx, "namespaces", Namespace, "volumesnapshots", name); err != nil {
		return err
	}

	return c.AwaitNoSnapshots(ctx)
}

// AwaitNoSnapshots waits until no VolumeSnapshot and no VolumeSnapshotContent exists.
func (c *ControlPlane) AwaitNoSnapshots(ctx context.Context) error {
	return Await(ctx, "no VolumeSnapshot is left", func() error {
		var snapshots, contents struct {
			Items []json.RawMessage `json:"items"`
		}

		err := errors.Join(c.read(ctx, &snapshots, "volumesnapshots"), c.read(ctx, &contents, "volumesnapshotcontents"))
		if n, of := len(snapshots.Items), len(contents.Items); err == nil && n+of > 0 {
			err = fmt.Errorf("%d snapshots and %d contents remain", n, of)
		}

		return err
	})
}

func (c *ControlPlane) read(ctx context.Context, into any, path ...string) error {
	content, err := c.Admin.RESTClient().Get().AbsPath(append([]string{snapshotsPath}, path...)...).DoRaw(ctx)
	if err != nil {
		return err
	}

	return json.Unmarshal(content, into)
}
