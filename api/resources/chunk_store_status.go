package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ChunkStoreStatusType is the type of ChunkStoreStatus.
const ChunkStoreStatusType = resource.Type("ChunkStoreStatuses.antler")

// ChunkStoreStatus is the state of one of this node's chunk stores. Its ID is the store's index in the configuration.
type ChunkStoreStatus = typed.Resource[ChunkStoreStatusSpec, ChunkStoreStatusExtension]

// NewChunkStoreStatus returns the status of a store with an empty spec.
func NewChunkStoreStatus(id resource.ID) *ChunkStoreStatus {
	return typed.NewResource[ChunkStoreStatusSpec, ChunkStoreStatusExtension](
		Metadata(ChunkStoreStatusType, id), ChunkStoreStatusSpec{})
}

// ChunkStoreStatusExtension defines the type for COSI.
type ChunkStoreStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (ChunkStoreStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(ChunkStoreStatusType, "chunkstore", "chunkstores")
}

// ChunkStoreStatusSpec is the state of a chunk store.
type ChunkStoreStatusSpec struct {
	// Configured is the device or path from the configuration.
	Configured string `yaml:"configured"`
	// Ready is true if the store is assigned to the chunkserver.
	Ready bool `yaml:"ready"`
	// Path is the directory that holds the chunks.
	Path string `yaml:"path,omitempty"`
	// Durable is true if a write to the store returns only once it is on disk.
	Durable bool `yaml:"durable"`
	// Error describes why the store is not in use, and the next step.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ChunkStoreStatusSpec) DeepCopy() ChunkStoreStatusSpec { return s }
