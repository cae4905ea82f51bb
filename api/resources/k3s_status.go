package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"

	"antler/api/config"
)

// K3sStatusType is the type of K3sStatus.
const K3sStatusType = resource.Type("K3sStatuses.antler")

// K3sStatusID is the ID of the singleton K3sStatus.
const K3sStatusID = resource.ID("k3s")

// K3sStatus describes this node's k3s installation. It exists only if k3s is configured, and never changes while
// antlerd runs. Kubernetes, not this resource, reports the health of k3s.
type K3sStatus = typed.Resource[K3sStatusSpec, K3sStatusExtension]

// K3sStatusSpec is the content of K3sStatus.
type K3sStatusSpec struct {
	// Role is the configured k3s role.
	Role config.K3sRole `yaml:"role"`
	// Version is the version of k3s in the image. It is empty if the image was built without k3s.
	Version string `yaml:"version,omitempty"`
	// Error describes why k3s cannot run.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s K3sStatusSpec) DeepCopy() K3sStatusSpec { return s }

// NewK3sStatus returns the K3sStatus singleton with the given spec.
func NewK3sStatus(spec K3sStatusSpec) *K3sStatus {
	return typed.NewResource[K3sStatusSpec, K3sStatusExtension](Metadata(K3sStatusType, K3sStatusID), spec)
}

// K3sStatusExtension defines the type for COSI.
type K3sStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (K3sStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(K3sStatusType, "k3s")
}
