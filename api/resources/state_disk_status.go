package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// StateDiskStatusType is the type of StateDiskStatus.
const StateDiskStatusType = resource.Type("StateDiskStatuses.antler")

// StateDiskStatusID is the id of the one StateDiskStatus.
const StateDiskStatusID = resource.ID("state")

// StateDiskStatus says whether what the node may not forget can still be written: a flash
// card that is worn out turns read-only, and the node runs on until its next start.
type StateDiskStatus = typed.Resource[StateDiskStatusSpec, StateDiskStatusExtension]

// NewStateDiskStatus returns it with nothing wrong.
func NewStateDiskStatus() *StateDiskStatus {
	return typed.NewResource[StateDiskStatusSpec, StateDiskStatusExtension](
		Metadata(StateDiskStatusType, StateDiskStatusID), StateDiskStatusSpec{})
}

// StateDiskStatusSpec is what is wrong, if anything is.
type StateDiskStatusSpec struct {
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
