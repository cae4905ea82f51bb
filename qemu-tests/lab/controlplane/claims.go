package controlplane

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// NewClaim returns a PersistentVolumeClaim of the StorageClass, for a test to create.
func NewClaim(name, class, size string, mode corev1.PersistentVolumeAccessMode) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: Namespace},
		Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: &class, AccessModes: []corev1.PersistentVolumeAccessMode{mode},
			Resources: corev1.VolumeResourceRequirements{Requests: StorageRequest(size)},
		},
	}
}

// StorageRequest returns the resource list for a claim of that size.
func StorageRequest(size string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
}

// EventsOf returns the events that Kubernetes and the driver have recorded for an object.
func (c *ControlPlane) EventsOf(ctx context.Context, name string) ([]corev1.Event, error) {
	list, err := c.Admin.CoreV1().Events(Namespace).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.name=" + name})
	if err != nil {
		return nil, err
	}

	return list.Items, nil
}

// CheckVolumeGone returns an error while a PersistentVolume with the name exists.
func (c *ControlPlane) CheckVolumeGone(ctx context.Context, name string) error {
	now, err := c.Admin.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})

	switch {
	case apierrors.IsNotFound(err):
		return nil
	case err != nil:
		return err
	}

	return fmt.Errorf("its phase is %s", now.Status.Phase)
}

// CheckVolumeReleased returns an error unless the PersistentVolume is in the phase Released.
func (c *ControlPlane) CheckVolumeReleased(ctx context.Context, name string) error {
	now, err := c.Admin.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err == nil && now.Status.Phase != corev1.VolumeReleased {
		err = fmt.Errorf("its phase is %s", now.Status.Phase)
	}

	return err
}

// SetReclaimDelete changes a PersistentVolume's reclaim policy to Delete.
func (c *ControlPlane) SetReclaimDelete(ctx context.Context, name string) error {
	_, err := c.Admin.CoreV1().PersistentVolumes().Patch(ctx, name, types.MergePatchType,
		[]byte(`{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}`), metav1.PatchOptions{})

	return err
}
