package resources

import (
	"fmt"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ContainerStatusType is the type of ContainerStatus.
const ContainerStatusType = resource.Type("ContainerStatuses.antler")

// ContainerStatus is the resource around ContainerStatusSpec.
type ContainerStatus = typed.Resource[ContainerStatusSpec, ContainerStatusExtension]

// NewContainerStatus returns the ContainerStatus called id with an empty spec.
func NewContainerStatus(id resource.ID) *ContainerStatus {
	return typed.NewResource[ContainerStatusSpec, ContainerStatusExtension](
		Metadata(ContainerStatusType, id), ContainerStatusSpec{})
}

// ContainerStatusExtension defines the type for COSI.
type ContainerStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (ContainerStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(ContainerStatusType, "container")
}

// ContainerStatusSpec is what became of a ContainerSpec.
type ContainerStatusSpec struct {
	// Running with this process id on the host.
	Running bool `yaml:"running"`
	PID     int  `yaml:"pid,omitempty"`
	// Standby: it does not run and is not meant to. StandbyGeneration is that of the
	// spec that asked for it: what was asked for before has ended, and is not about
	// to begin.
	Standby           bool   `yaml:"standby,omitempty"`
	StandbyGeneration uint64 `yaml:"standbyGeneration,omitempty"`
	// Unknown: whether it runs since before antlerd was started was not found out yet.
	Unknown bool `yaml:"unknown,omitempty"`
	// Busy: a call to containerd for it is under way, which may take minutes where
	// the processor has more to do.
	Busy bool `yaml:"busy,omitempty"`
	// Adopted says that the task was found running when antlerd started.
	Adopted bool `yaml:"adopted,omitempty"`
	// Generation and Digest of the spec that runs.
	Generation uint64 `yaml:"generation,omitempty"`
	Digest     string `yaml:"digest,omitempty"`
	// Ended at least once since antlerd started. Restarts since then, ExitCode of the last end.
	Ended    bool `yaml:"ended,omitempty"`
	Restarts int  `yaml:"restarts"`
	ExitCode int  `yaml:"exitCode,omitempty"`
	// LogPath on the host.
	LogPath string `yaml:"logPath,omitempty"`
	Error   string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ContainerStatusSpec) DeepCopy() ContainerStatusSpec { return s }

// The states of a container that is as it should be; any other text says why it
// is not.
const (
	ContainerRunning = "running"
	ContainerStandby = "standing by"
)

// State says in words how the container is.
func (s ContainerStatusSpec) State() string {
	switch {
	case s.Running:
		return ContainerRunning
	case s.Error != "":
		return s.Error
	case s.Standby:
		return ContainerStandby
	case !s.Ended:
		return "it is being started"
	default:
		return fmt.Sprintf("ended with exit code %d", s.ExitCode)
	}
}
