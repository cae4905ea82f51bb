package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ChunkStoreStatusType is the type of ChunkStoreStatus.
const ChunkStoreStatusType = resource.Type("ChunkStoreStatuses.antler")

// ChunkStoreStatus says of one chunk store of this node whether it is in use.
// Its id is the store's index in the configuration.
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
	// Device or path as configured.
	Configured string `yaml:"configured"`
	// Ready: handed to the chunkserver, at Path.
	Ready bool   `yaml:"ready"`
	Path  string `yaml:"path,omitempty"`
	// Durable: a write there returns when it is on disk.
	Durable bool `yaml:"durable"`
	// Error says why it is not in use, and what to do about it.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ChunkStoreStatusSpec) DeepCopy() ChunkStoreStatusSpec { return s }
