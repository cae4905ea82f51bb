package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MetaloggerStatusType is the type of MetaloggerStatus.
const MetaloggerStatusType = resource.Type("MetaloggerStatuses.antler")

// MetaloggerStatusID is the ID of the singleton MetaloggerStatus.
const MetaloggerStatusID = resource.ID("metalogger")

// MetaloggerStatus is the progress of this node's metalogger.
type MetaloggerStatus = typed.Resource[MetaloggerStatusSpec, MetaloggerStatusExtension]

// NewMetaloggerStatus returns the singleton MetaloggerStatus with an empty spec.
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

// MetaloggerStatusSpec describes the last change that the metalogger has written.
type MetaloggerStatusSpec struct {
	// MetaVersion is the metadata version that the metalogger's changelog reaches. It is 0 before the first change.
	MetaVersion uint64 `yaml:"metaVersion"`
	// LastChange is the time of the last change, by the clock of the node that was active then.
	LastChange time.Time `yaml:"lastChange,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MetaloggerStatusSpec) DeepCopy() MetaloggerStatusSpec { return s }
