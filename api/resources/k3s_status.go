package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"

	"antler/api/config"
)

// K3sStatusType is the type of K3sStatus.
const K3sStatusType = resource.Type("K3sStatuses.antler")

// K3sStatusID is the id of the one K3sStatus.
const K3sStatusID = resource.ID("k3s")

// K3sStatus says what k3s is on this node, and whether the image has one. It is
// there only where the configuration asks for k3s, and is created once: neither
// changes while antlerd runs. Whether k3s is well Kubernetes says.
type K3sStatus = typed.Resource[K3sStatusSpec, K3sStatusExtension]

// K3sStatusSpec is the content of K3sStatus.
type K3sStatusSpec struct {
	Role config.K3sRole `yaml:"role"`
	// Version that the image was built with; "" if with none.
	Version string `yaml:"version,omitempty"`
	// Error says why k3s does not run.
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
