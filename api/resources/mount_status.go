package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MountStatusType is the type of MountStatus.
const MountStatusType = resource.Type("MountStatuses.antler")

// MountStatus is the state of a MooseFS mount on this node. Its ID is the name of the container that runs mfsmount.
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
	// Path is the mount point on the host.
	Path string `yaml:"path"`
	// Volume is the name of the mounted volume. It is empty for a mount of the whole file system.
	Volume string `yaml:"volume,omitempty"`
	// PID is the process ID of mfsmount.
	PID int `yaml:"pid,omitempty"`
	// Mounted is true if a FUSE file system is mounted at `path`.
	Mounted bool `yaml:"mounted"`
	// Alive is true if the mount answered statfs before the timeout, so its session with the master works.
	Alive bool `yaml:"alive"`
	// Hung is true if the mount has failed several checks in a row that the master passed.
	Hung bool `yaml:"hung,omitempty"`
	// Restarted is when antlerd last replaced an mfsmount that had exited.
	Restarted time.Time `yaml:"restarted,omitempty"`
	// Error describes why the mount is not usable.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MountStatusSpec) DeepCopy() MountStatusSpec { return s }
