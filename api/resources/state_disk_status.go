package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// StateDiskStatusType is the type of StateDiskStatus.
const StateDiskStatusType = resource.Type("StateDiskStatuses.antler")

// StateDiskStatusID is the ID of the singleton StateDiskStatus.
const StateDiskStatusID = resource.ID("state")

// StateDiskStatus reports whether the node can still write its persistent state. A worn-out flash card turns read-only,
// and the node keeps running until its next boot.
type StateDiskStatus = typed.Resource[StateDiskStatusSpec, StateDiskStatusExtension]

// NewStateDiskStatus returns the singleton StateDiskStatus without an error.
func NewStateDiskStatus() *StateDiskStatus {
	return typed.NewResource[StateDiskStatusSpec, StateDiskStatusExtension](
		Metadata(StateDiskStatusType, StateDiskStatusID), StateDiskStatusSpec{})
}

// StateDiskStatusSpec is the state of the state directory.
type StateDiskStatusSpec struct {
	// Error describes why the state directory cannot be written. It is empty while it can.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s StateDiskStatusSpec) DeepCopy() StateDiskStatusSpec { return s }

// StateDiskStatusExtension defines the type for COSI.
type StateDiskStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (StateDiskStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(StateDiskStatusType, "statedisk")
}
