package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MasterSpecType is the type of MasterSpec.
const MasterSpecType = resource.Type("MasterSpecs.antler")

// MasterSpec is the resource that holds a MasterSpecSpec.
type MasterSpec = typed.Resource[MasterSpecSpec, MasterSpecExtension]

// MasterSpecID is the ID of the singleton MasterSpec.
const MasterSpecID = resource.ID("master")

// NewMasterSpec returns the singleton MasterSpec with an empty spec.
func NewMasterSpec() *MasterSpec {
	return typed.NewResource[MasterSpecSpec, MasterSpecExtension](
		Metadata(MasterSpecType, MasterSpecID), MasterSpecSpec{})
}

// MasterSpecExtension defines the type for COSI.
type MasterSpecExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (MasterSpecExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(MasterSpecType, "masterspec")
}

// StopMode selects how mfsmaster is stopped.
type StopMode string

const (
	// StopClean saves the metadata and answers all pending requests first. A switchover uses it.
	StopClean StopMode = "clean"
	// StopKill sends SIGKILL immediately, because the lease or the device was lost. The next start recovers with
	// `mfsmaster -a`.
	StopKill StopMode = "kill"
)

// MasterSpecSpec is the desired state of mfsmaster on this node.
type MasterSpecSpec struct {
	// Run is true if the replica must be mounted and mfsmaster must serve.
	Run bool `yaml:"run"`
	// Epoch is the epoch in which mfsmaster may serve.
	Epoch uint64 `yaml:"epoch"`
	// Paused is true while the lease is expired. mfsmaster does not answer then, and is not probed.
	Paused bool `yaml:"paused,omitempty"`
	// Device is the DRBD device to mount.
	Device string `yaml:"device,omitempty"`
	// Format allows creating the file system and the initial `metadata.mfs`. It is true only between the recorded
	// consent, or a restore, and the first use of the file system.
	Format bool `yaml:"format"`
	// MinMetaVersion is the highest metadata version that the quorum knows was served. Older metadata is never started.
	// It is 0 until a master has served.
	MinMetaVersion uint64 `yaml:"minMetaVersion"`
	// MetadataID is the metadata ID that the quorum has recorded. Metadata with another ID is never started. It is 0
	// until a master has served.
	MetadataID uint64 `yaml:"metadataID"`
	// Forced is the epoch of the last forced failover or restore. A format installs only metadata that was staged for
	// this epoch.
	Forced uint64 `yaml:"forced,omitempty"`
	// Chunkservers is the number of chunkservers that should be connected before client requests are admitted: the
	// configured number of copies, or the number of reachable chunkserver nodes if that is lower.
	Chunkservers int `yaml:"chunkservers"`
	// Stop selects how mfsmaster is stopped when `run` is false. `clean` saves the metadata and answers pending
	// requests; `kill` sends SIGKILL immediately.
	Stop StopMode `yaml:"stop,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MasterSpecSpec) DeepCopy() MasterSpecSpec { return s }
