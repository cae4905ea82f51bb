package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ModuleStatusType is the type of ModuleStatus.
const ModuleStatusType = resource.Type("ModuleStatuses.antler")

// ModuleStatus is the state of a required kernel module. Its ID is the module's name.
type ModuleStatus = typed.Resource[ModuleStatusSpec, ModuleStatusExtension]

// NewModuleStatus returns the status of the named module, with an empty spec.
func NewModuleStatus(id resource.ID) *ModuleStatus {
	return typed.NewResource[ModuleStatusSpec, ModuleStatusExtension](
		Metadata(ModuleStatusType, id), ModuleStatusSpec{})
}

// ModuleStatusSpec is the state of a kernel module.
type ModuleStatusSpec struct {
	// Loaded is true if the module is loaded as Antler requires.
	Loaded bool `yaml:"loaded"`
	// Error describes why the module is missing or unusable.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ModuleStatusSpec) DeepCopy() ModuleStatusSpec { return s }

// ModuleStatusExtension defines the type for COSI.
type ModuleStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (ModuleStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(ModuleStatusType, "module")
}
