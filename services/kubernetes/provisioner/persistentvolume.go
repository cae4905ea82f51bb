package provisioner

import (
	"cmp"
	"maps"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

// volumeFinalizer protects a persistent volume with reclaim policy Delete until its volume has been deleted. It has
// the same name as external-provisioner's, so that either can take over from the other.
const volumeFinalizer = "external-provisioner.volume.kubernetes.io/finalizer"

// newPV builds the persistent volume object for a newly created volume.
func newPV(claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, resp *csi.Volume, request *csi.CreateVolumeRequest) *corev1.PersistentVolume {
	reclaim := corev1.PersistentVolumeReclaimDelete
	if class.ReclaimPolicy != nil {
		reclaim = *class.ReclaimPolicy
	}

	pv := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{
			Name:        pvName(claim),
			Annotations: map[string]string{annotationProvisionedBy: csidriver.DriverName},
		},
		Spec: corev1.PersistentVolumeSpec{
			StorageClassName:              class.Name,
			AccessModes:                   sortAccessModes(claim.Spec.AccessModes),
			VolumeMode:                    claim.Spec.VolumeMode,
			MountOptions:                  class.MountOptions,
			PersistentVolumeReclaimPolicy: reclaim,
			VolumeAttributesClassName:     claim.Spec.VolumeAttributesClassName,
			Capacity:                      corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(resp.GetCapacityBytes(), resource.BinarySI)},
			ClaimRef: &corev1.ObjectReference{
				APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID,
			},
			NodeAffinity: nodeAffinity(resp.GetAccessibleTopology()),
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{
				Driver: csidriver.DriverName, VolumeHandle: resp.GetVolumeId(), VolumeAttributes: resp.GetVolumeContext(),
				FSType: request.GetVolumeCapabilities()[0].GetMount().GetFsType(),
			}},
		},
	}

	if reclaim == corev1.PersistentVolumeReclaimDelete {
		pv.Finalizers = []string{volumeFinalizer}
	}

	return pv
}

// sortAccessModes returns the access modes with the most permissive first. Kubelet mounts a volume with the first mode
// only (csi_mounter.go), so a volume with a read-only mode first could never be written.
func sortAccessModes(modes []corev1.PersistentVolumeAccessMode) []corev1.PersistentVolumeAccessMode {
	order := []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany, corev1.ReadWriteOnce, corev1.ReadWriteOncePod, corev1.ReadOnlyMany}

	return slices.SortedStableFunc(slices.Values(modes), func(a, b corev1.PersistentVolumeAccessMode) int {
		return cmp.Compare(slices.Index(order, a), slices.Index(order, b))
	})
}

// nodeAffinity returns the affinity to the nodes from which the volume is accessible.
func nodeAffinity(topologies []*csi.Topology) *corev1.VolumeNodeAffinity {
	var terms []corev1.NodeSelectorTerm

	for _, topology := range topologies {
		var term corev1.NodeSelectorTerm

		for _, key := range slices.Sorted(maps.Keys(topology.GetSegments())) {
			term.MatchExpressions = append(term.MatchExpressions, corev1.NodeSelectorRequirement{
				Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{topology.GetSegments()[key]},
			})
		}

		terms = append(terms, term)
	}

	if len(terms) == 0 {
		return nil
	}

	return &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: terms}}
}
