package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MooseFSStatusType is the type of MooseFSStatus.
const MooseFSStatusType = resource.Type("MooseFSStatuses.antler")

// MooseFSStatusID is the ID of the singleton MooseFSStatus.
const MooseFSStatusID = resource.ID("moosefs")

// MooseFSStatus is the master's view of the cluster's storage. It exists only on the active node.
type MooseFSStatus = typed.Resource[MooseFSStatusSpec, MooseFSStatusExtension]

// NewMooseFSStatus returns the singleton MooseFSStatus with an empty spec.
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

// MooseFSStatusSpec is the state of the storage, as the master reports it.
type MooseFSStatusSpec struct {
	// Version is the version of mfsmaster.
	Version string `yaml:"version,omitempty"`
	// MetaVersion is the current metadata version.
	MetaVersion uint64 `yaml:"metaVersion"`
	// TotalSpace is the raw capacity of all chunkservers, in bytes. Each copy of a chunk counts against it.
	TotalSpace uint64 `yaml:"totalSpace"`
	// FreeSpace is the raw free space of all chunkservers, in bytes.
	FreeSpace uint64 `yaml:"freeSpace"`
	// TrashSpace is the size of the files in the trash, in bytes.
	TrashSpace uint64 `yaml:"trashSpace"`
	// Chunks is the number of chunks.
	Chunks uint64 `yaml:"chunks"`
	// Missing is the number of chunks without any copy.
	Missing uint64 `yaml:"missing"`
	// Endangered is the number of chunks that have one copy and should have more.
	Endangered uint64 `yaml:"endangered"`
	// Undergoal is the number of chunks that have several copies, but fewer than their goal.
	Undergoal uint64 `yaml:"undergoal"`
	// Settled is false while chunkservers are connecting or disconnecting, when the chunk counts are in flux.
	Settled bool `yaml:"settled"`
	// Sessions is the number of connected client sessions.
	Sessions int `yaml:"sessions"`
	// Chunkservers lists the chunkservers that the master knows, including disconnected ones.
	Chunkservers []ChunkserverStatus `yaml:"chunkservers,omitempty"`
	// Metaloggers lists the connected metaloggers.
	Metaloggers []ConnectedMetalogger `yaml:"metaloggers,omitempty"`
	// DefaultsSet is true once the configured number of copies and trash time apply to new data.
	DefaultsSet bool `yaml:"defaultsSet"`
	// Asked is the time of the master's last response, by its own clock.
	Asked time.Time `yaml:"asked,omitempty"`
	// Error describes why the last query of the master failed.
	Error string `yaml:"error,omitempty"`
}

// ChunkserverStatus is the state of one chunkserver.
type ChunkserverStatus struct {
	// Address is the chunkserver's IP address and port.
	Address string `yaml:"address"`
	// Node is the node that runs it. It is empty for a chunkserver outside Antler.
	Node string `yaml:"node,omitempty"`
	// Connected is true while it is connected to the master.
	Connected bool `yaml:"connected"`
	// Maintenance is true in maintenance mode, in which its chunks are not replicated elsewhere while it is down.
	Maintenance bool `yaml:"maintenance,omitempty"`
	// Version is its MooseFS version.
	Version string `yaml:"version,omitempty"`
	// Used is its used space, in bytes.
	Used uint64 `yaml:"used"`
	// Total is its capacity, in bytes.
	Total uint64 `yaml:"total"`
	// Chunks is the number of chunks that it stores.
	Chunks uint32 `yaml:"chunks"`
	// Errors counts its disk errors since they were last cleared.
	Errors uint32 `yaml:"errors"`
}

// ConnectedMetalogger is a metalogger that is connected to the master.
type ConnectedMetalogger struct {
	// Address is the metalogger's IP address.
	Address string `yaml:"address"`
	// Node is the node that runs it. It is empty for a metalogger outside Antler.
	Node string `yaml:"node,omitempty"`
	// Version is its MooseFS version.
	Version string `yaml:"version,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MooseFSStatusSpec) DeepCopy() MooseFSStatusSpec {
	s.Chunkservers = append([]ChunkserverStatus(nil), s.Chunkservers...)
	s.Metaloggers = append([]ConnectedMetalogger(nil), s.Metaloggers...)

	return s
}
