package provisioner

import (
	"context"
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// patch is a strategic merge patch. The API server merges lists such as finalizers and conditions, so the entries of
// other clients are preserved.
type patch map[string]any

// newPatch returns a patch with the given metadata and top-level parts. The API server rejects it unless the object
// has this UID.
func newPatch(uid types.UID, metadata map[string]any, parts patch) patch {
	if metadata == nil {
		metadata = map[string]any{}
	}

	metadata["uid"] = uid

	out := patch{"metadata": metadata}
	for key, part := range parts {
		out[key] = part
	}

	return out
}

// finalizerPatch returns a patch that adds or removes a finalizer.
func finalizerPatch(uid types.UID, finalizer string, add bool) patch {
	if add {
		return newPatch(uid, map[string]any{"finalizers": []string{finalizer}}, nil)
	}

	return newPatch(uid, map[string]any{"$deleteFromPrimitiveList/finalizers": []string{finalizer}}, nil)
}

func (p *Provisioner) patchClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim, change patch, subresources ...string) (*corev1.PersistentVolumeClaim, error) {
	content, err := json.Marshal(change)
	if err != nil {
		return nil, err
	}

	return p.Claims(claim.Namespace).Patch(ctx, claim.Name, types.StrategicMergePatchType, content, metav1.PatchOptions{}, subresources...)
}

func (p *Provisioner) patchVolume(ctx context.Context, pv *corev1.PersistentVolume, change patch) error {
	content, err := json.Marshal(change)
	if err != nil {
		return err
	}

	_, err = p.Volumes.Patch(ctx, pv.Name, types.StrategicMergePatchType, content, metav1.PatchOptions{})

	return err
}
