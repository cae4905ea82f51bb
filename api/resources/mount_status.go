package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MountStatusType is the type of MountStatus.
const MountStatusType = resource.Type("MountStatuses.antler")

// MountStatus is a MooseFS mount of this node. Its id is the name of the
// container that holds it.
type MountStatus = typed.Resource[MountStatusSpec, MountStatusExtension]

// NewMountStatus returns the status of a mount with an empty spec.
func NewMountStatus(id resource.ID) *MountStatus {
	return typed.NewResource[MountStatusSpec, MountStatusExtension](
		Metadata(MountStatusType, id), MountStatusSpec{})
}

// MountStatusExtension defines the type for COSI.
type MountStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (MountStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(MountStatusType, "mount", "mounts")
}

// MountStatusSpec is the state of a mount.
type MountStatusSpec struct {
	Path string `yaml:"path"`
	// Volume is the one that is mounted there; empty for all of MooseFS.
	Volume string `yaml:"volume,omitempty"`
	// PID of the process that makes it.
	PID int `yaml:"pid,omitempty"`
	// Mounted: a FUSE file system is mounted at Path.
	Mounted bool `yaml:"mounted"`
	// Alive: it answered statfs in time, so its session with the master works.
	Alive bool   `yaml:"alive"`
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MountStatusSpec) DeepCopy() MountStatusSpec { return s }
