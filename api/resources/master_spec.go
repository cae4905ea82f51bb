package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MasterSpecType is the type of MasterSpec.
const MasterSpecType = resource.Type("MasterSpecs.antler")

// MasterSpec is the resource around MasterSpecSpec.
type MasterSpec = typed.Resource[MasterSpecSpec, MasterSpecExtension]

// MasterSpecID is the id of the one MasterSpec.
const MasterSpecID = resource.ID("master")

// NewMasterSpec returns the one MasterSpec with an empty spec.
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

// StopMode says how much time a stop may take.
type StopMode string

const (
	// StopClean saves the metadata and has every request answered first (planned
	// switchover).
	StopClean StopMode = "clean"
	// StopKill sends SIGKILL at once (lease lost, device gone); recovery is
	// `mfsmaster -a` on the next start.
	StopKill StopMode = "kill"
)

// MasterSpecSpec is what mfsmaster on this node should be.
type MasterSpecSpec struct {
	// Run asks for a mounted file system and a serving mfsmaster.
	Run bool `yaml:"run"`
	// Epoch in which it may serve.
	Epoch uint64 `yaml:"epoch"`
	// Device to mount.
	Device string `yaml:"device,omitempty"`
	// Format allows mkfs and the first metadata.mfs: consent is recorded and
	// nothing was ever served.
	Format bool `yaml:"format"`
	// MinMetaVersion and MetadataID are the quorum's record: nothing older and
	// nothing else is started. Zero and empty while nothing was served.
	MinMetaVersion uint64 `yaml:"minMetaVersion"`
	MetadataID     uint64 `yaml:"metadataID"`
	// Forced is the last epoch that a person has granted: what Format restores was meant for it.
	Forced uint64 `yaml:"forced,omitempty"`
	// Chunkservers that should be connected before clients' requests are let in: as
	// many as there are to be copies, or fewer nodes are there to have them.
	Chunkservers int `yaml:"chunkservers"`
	// Stop is how to stop when Run is false.
	Stop StopMode `yaml:"stop,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MasterSpecSpec) DeepCopy() MasterSpecSpec { return s }
