package resources

import (
	"slices"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// PodMountStatusType is the type of PodMountStatus.
const PodMountStatusType = resource.Type("PodMountStatuses.antler")

// PodMountStatus describes the mounted volumes of a pod on this node. Its ID is the pod's UID.
type PodMountStatus = typed.Resource[PodMountStatusSpec, PodMountStatusExtension]

// NewPodMountStatus returns the status of a pod with an empty spec.
func NewPodMountStatus(uid resource.ID) *PodMountStatus {
	return typed.NewResource[PodMountStatusSpec, PodMountStatusExtension](
		Metadata(PodMountStatusType, uid), PodMountStatusSpec{})
}

// PodMountStatusExtension defines the type for COSI.
type PodMountStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (PodMountStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(PodMountStatusType, "podmount", "podmounts")
}

// PodMountStatusSpec is the state of a pod's mounts.
type PodMountStatusSpec struct {
	// Volumes lists the names of the mounted PersistentVolumes.
	Volumes []string `yaml:"volumes"`
	// Stale is true if the mfsmount of one of them has exited. Only a new pod can use that volume again.
	Stale bool `yaml:"stale"`
}

// DeepCopy implements typed.DeepCopyable.
func (s PodMountStatusSpec) DeepCopy() PodMountStatusSpec {
	s.Volumes = slices.Clone(s.Volumes)

	return s
}
