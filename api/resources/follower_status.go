package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// FollowerStatusType is the type of FollowerStatus.
const FollowerStatusType = resource.Type("FollowerStatuses.antler")

// FollowerStatusID is the ID of the singleton FollowerStatus.
const FollowerStatusID = resource.ID("follower")

// FollowerStatus is the resource that holds a FollowerStatusSpec.
type FollowerStatus = typed.Resource[FollowerStatusSpec, FollowerStatusExtension]

// NewFollowerStatus returns the singleton FollowerStatus with an empty spec.
func NewFollowerStatus() *FollowerStatus {
	return typed.NewResource[FollowerStatusSpec, FollowerStatusExtension](
		Metadata(FollowerStatusType, FollowerStatusID), FollowerStatusSpec{})
}

// FollowerStatusExtension defines the type for COSI.
type FollowerStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (FollowerStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(FollowerStatusType, "follower")
}

// FollowerPhase is a step in the life of a follower.
type FollowerPhase string

// Follower phases.
const (
	FollowerPhaseWaiting FollowerPhase = "waiting"
	FollowerPhaseLoading FollowerPhase = "loading"
	FollowerPhaseReady   FollowerPhase = "ready"
)

// FollowerStatusSpec is the state of the follower, which holds the metadata in a standby node's memory.
type FollowerStatusSpec struct {
	// Phase is `waiting` while there is no follower yet, `loading` until it has caught up with the master, and then
	// `ready`. It is empty on the active node, and if followers are disabled.
	Phase FollowerPhase `yaml:"phase,omitempty"`
	// MetaVersion is the metadata version that the follower has reached.
	MetaVersion uint64 `yaml:"metaVersion,omitempty"`
	// Lag is the number of changes that the follower had not applied a few seconds after the master made them.
	Lag uint64 `yaml:"lag,omitempty"`
	// LoadTime estimates how long a start without a follower would take to load the metadata.
	LoadTime time.Duration `yaml:"loadTime,omitempty"`
	// Error explains why there is no follower, or why it receives no changes.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s FollowerStatusSpec) DeepCopy() FollowerStatusSpec { return s }
