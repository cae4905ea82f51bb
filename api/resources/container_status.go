package resources

import (
	"fmt"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ContainerStatusType is the type of ContainerStatus.
const ContainerStatusType = resource.Type("ContainerStatuses.antler")

// ContainerStatus is the resource that holds a ContainerStatusSpec.
type ContainerStatus = typed.Resource[ContainerStatusSpec, ContainerStatusExtension]

// NewContainerStatus returns a ContainerStatus with the given ID and an empty spec.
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

// ContainerStatusSpec is the observed state of the process that a ContainerSpec describes.
type ContainerStatusSpec struct {
	// Running is true while the process runs.
	Running bool `yaml:"running"`
	// PID is the process ID on the host.
	PID int `yaml:"pid,omitempty"`
	// Standby is true if the process is stopped because its spec requests that.
	Standby bool `yaml:"standby,omitempty"`
	// StandbyGeneration is the generation of the spec that requested the standby. The processes of earlier generations
	// have exited, and none is about to start.
	StandbyGeneration uint64 `yaml:"standbyGeneration,omitempty"`
	// Unknown is true until antlerd has determined whether the process survived antlerd's restart.
	Unknown bool `yaml:"unknown,omitempty"`
	// Busy is true while a containerd call for this container is in progress. That can take minutes under CPU load.
	Busy bool `yaml:"busy,omitempty"`
	// Adopted is true if the process was already running when antlerd started.
	Adopted bool `yaml:"adopted,omitempty"`
	// Generation is the generation of the spec with which the process was started.
	Generation uint64 `yaml:"generation,omitempty"`
	// Digest is the hash of the spec with which the process was started.
	Digest string `yaml:"digest,omitempty"`
	// Ended is true if the process has exited at least once since antlerd started.
	Ended bool `yaml:"ended,omitempty"`
	// Restarts counts the restarts of the process since antlerd started.
	Restarts int `yaml:"restarts"`
	// ExitCode is the code of the last exit.
	ExitCode int `yaml:"exitCode,omitempty"`
	// LogPath is the path of the process's log on the host.
	LogPath string `yaml:"logPath,omitempty"`
	// Error describes why the process is not in the desired state.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ContainerStatusSpec) DeepCopy() ContainerStatusSpec { return s }

// Container states that are not failures. Any other state describes a failure.
//
// These three strings are frozen: nodes send them in their reports, and other versions of antlerd compare them.
const (
	// ContainerRunning means that the process is running.
	ContainerRunning = "running"
	// ContainerStandby means that the process is stopped on purpose.
	ContainerStandby = "standing by"
	// ContainerStarting means that the process has not started yet, and has neither failed nor exited.
	ContainerStarting = "it is being started"
)

// State returns ContainerRunning, ContainerStandby, ContainerStarting, or a description of the failure.
func (s ContainerStatusSpec) State() string {
	switch {
	case s.Running:
		return ContainerRunning
	case s.Error != "":
		return s.Error
	case s.Standby:
		return ContainerStandby
	case !s.Ended:
		return ContainerStarting
	default:
		return fmt.Sprintf("ended with exit code %d", s.ExitCode)
	}
}
