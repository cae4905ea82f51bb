package resources

import (
	"time"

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
	// Ready is true if the store is assigned to the chunkserver, and passed its last check.
	Ready bool `yaml:"ready"`
	// Path is the directory that holds the chunks. It is empty while that is unavailable.
	Path string `yaml:"path,omitempty"`
	// Durable is true if a write to the store returns only once it is on disk.
	Durable bool `yaml:"durable"`
	// Error describes why the store is not in use, and the next step.
	Error string `yaml:"error,omitempty"`
	// State is `starting`, `active`, `draining`, `verifying`, `drained` or `failed`.
	State StoreState `yaml:"state,omitempty"`
	// Size is the size of the store's file system, in bytes.
	Size uint64 `yaml:"size,omitempty"`
	// Used is the space that chunks and other data take on that file system, in bytes.
	Used uint64 `yaml:"used,omitempty"`
	// Reserve is the free space that new chunks do not use, in bytes.
	Reserve uint64 `yaml:"reserve,omitempty"`
	// Free is the free space beyond the reserve, in bytes.
	Free uint64 `yaml:"free,omitempty"`
	// Chunks is the number of chunks in the store.
	Chunks uint64 `yaml:"chunks,omitempty"`
	// ChunkBytes is the chunkserver's estimate of their size.
	ChunkBytes uint64 `yaml:"chunkBytes,omitempty"`
	// LastError is the time of the last I/O or checksum error since the chunkserver started.
	LastError time.Time `yaml:"lastError,omitempty"`
	// Drain is where a drain sends the chunks: `node` or `cluster`.
	Drain DrainMode `yaml:"drain,omitempty"`
	// Remaining is the number of chunks that are still needed, in the state `draining`.
	Remaining uint64 `yaml:"remaining,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ChunkStoreStatusSpec) DeepCopy() ChunkStoreStatusSpec { return s }

// StoreState is the state of a chunk store.
type StoreState string

// States of a chunk store.
const (
	// StoreStarting lasts until the chunkserver has scanned the store.
	StoreStarting StoreState = "starting"
	// StoreActive serves chunks and accepts new ones.
	StoreActive StoreState = "active"
	// StoreDraining accepts no new chunks, and has some that are still needed.
	StoreDraining StoreState = "draining"
	// StoreVerifying is draining or drained: the master is unreachable, or is counting chunks.
	StoreVerifying StoreState = "verifying"
	// StoreDrained can be removed without any chunk losing a required copy.
	StoreDrained StoreState = "drained"
	// StoreFailed serves no chunks.
	StoreFailed StoreState = "failed"
)

// DrainMode is where the chunks of a store go in a drain. The values are stored on the node.
type DrainMode string

// Destinations of a drain.
const (
	// DrainToNode makes the chunkserver move the chunks to its other stores.
	DrainToNode DrainMode = "node"
	// DrainToCluster makes the master copy the chunks to other chunkservers.
	DrainToCluster DrainMode = "cluster"
)

// Drains has the stores of a node that are being drained, by their configured device or path.
type Drains map[string]DrainMode
