package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MooseFSStatusType is the type of Status.
const MooseFSStatusType = resource.Type("MooseFSStatuses.antler")

// MooseFSStatusID is the id of the one Status.
const MooseFSStatusID = resource.ID("moosefs")

// MooseFSStatus is what the master says about the cluster's storage. It exists on the
// serving node only.
type MooseFSStatus = typed.Resource[MooseFSStatusSpec, MooseFSStatusExtension]

// NewMooseFSStatus returns the one Status with an empty spec.
func NewMooseFSStatus() *MooseFSStatus {
	return typed.NewResource[MooseFSStatusSpec, MooseFSStatusExtension](
		Metadata(MooseFSStatusType, MooseFSStatusID), MooseFSStatusSpec{})
}

// MooseFSStatusExtension defines the type for COSI.
type MooseFSStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (MooseFSStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(MooseFSStatusType, "moosefs")
}

// MooseFSStatusSpec is the storage as the master sees it.
type MooseFSStatusSpec struct {
	Version     string `yaml:"version,omitempty"`
	MetaVersion uint64 `yaml:"metaVersion"`
	// Spaces in bytes, over all chunkservers and before copies.
	TotalSpace uint64 `yaml:"totalSpace"`
	FreeSpace  uint64 `yaml:"freeSpace"`
	TrashSpace uint64 `yaml:"trashSpace"`
	// Chunks, and those with no copy, with one of several, with too few.
	Chunks     uint64 `yaml:"chunks"`
	Missing    uint64 `yaml:"missing"`
	Endangered uint64 `yaml:"endangered"`
	Undergoal  uint64 `yaml:"undergoal"`
	// Settled is false while chunkservers come or go.
	Settled bool `yaml:"settled"`
	// Sessions that are connected now.
	Sessions     int                   `yaml:"sessions"`
	Chunkservers []ChunkserverStatus   `yaml:"chunkservers,omitempty"`
	Metaloggers  []ConnectedMetalogger `yaml:"metaloggers,omitempty"`
	// Classes: the defaults for new data are in place.
	DefaultsSet bool `yaml:"defaultsSet"`
	// Asked is when the master last answered.
	Asked time.Time `yaml:"asked,omitempty"`
	Error string    `yaml:"error,omitempty"`
}

// ChunkserverStatus is one chunkserver.
type ChunkserverStatus struct {
	Address     string `yaml:"address"`
	Node        string `yaml:"node,omitempty"`
	Connected   bool   `yaml:"connected"`
	Maintenance bool   `yaml:"maintenance,omitempty"`
	Version     string `yaml:"version,omitempty"`
	Used        uint64 `yaml:"used"`
	Total       uint64 `yaml:"total"`
	Chunks      uint32 `yaml:"chunks"`
	Errors      uint32 `yaml:"errors"`
}

// ConnectedMetalogger is one that the master speaks to.
type ConnectedMetalogger struct {
	Address string `yaml:"address"`
	Node    string `yaml:"node,omitempty"`
	Version string `yaml:"version,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MooseFSStatusSpec) DeepCopy() MooseFSStatusSpec {
	s.Chunkservers = append([]ChunkserverStatus(nil), s.Chunkservers...)
	s.Metaloggers = append([]ConnectedMetalogger(nil), s.Metaloggers...)

	return s
}
