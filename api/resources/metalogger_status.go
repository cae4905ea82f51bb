package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MetaloggerStatusType is the type of MetaloggerStatus.
const MetaloggerStatusType = resource.Type("MetaloggerStatuses.antler")

// MetaloggerStatusID is the id of the one MetaloggerStatus.
const MetaloggerStatusID = resource.ID("metalogger")

// MetaloggerStatus is how far the metadata goes that this node's metalogger holds.
type MetaloggerStatus = typed.Resource[MetaloggerStatusSpec, MetaloggerStatusExtension]

// NewMetaloggerStatus returns the one MetaloggerStatus with an empty spec.
func NewMetaloggerStatus() *MetaloggerStatus {
	return typed.NewResource[MetaloggerStatusSpec, MetaloggerStatusExtension](
		Metadata(MetaloggerStatusType, MetaloggerStatusID), MetaloggerStatusSpec{})
}

// MetaloggerStatusExtension defines the type for COSI.
type MetaloggerStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (MetaloggerStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(MetaloggerStatusType, "metalogger")
}

// MetaloggerStatusSpec is the last change that the metalogger has written down.
type MetaloggerStatusSpec struct {
	// MetaVersion that its changes reach; 0 before the first.
	MetaVersion uint64 `yaml:"metaVersion"`
	// LastChange is when the last of them was made, by the clock of who served then.
	LastChange time.Time `yaml:"lastChange,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MetaloggerStatusSpec) DeepCopy() MetaloggerStatusSpec { return s }
