package resources

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// MasterStatusType is the type of MasterStatus.
const MasterStatusType = resource.Type("MasterStatuses.antler")

// MasterStatus is the resource that holds a MasterStatusSpec.
type MasterStatus = typed.Resource[MasterStatusSpec, MasterStatusExtension]

// MasterStatusID is the ID of the singleton MasterStatus.
const MasterStatusID = resource.ID("master")

// NewMasterStatus returns the singleton MasterStatus with an empty spec.
func NewMasterStatus() *MasterStatus {
	return typed.NewResource[MasterStatusSpec, MasterStatusExtension](
		Metadata(MasterStatusType, MasterStatusID), MasterStatusSpec{})
}

// MasterStatusExtension defines the type for COSI.
type MasterStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (MasterStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(MasterStatusType, "master")
}

// MasterPhase is a step of mfsmaster's startup or shutdown. The phases are declared in order.
type MasterPhase string

// Master phases.
const (
	MasterPhaseStopped    MasterPhase = "stopped"
	MasterPhaseFormatting MasterPhase = "formatting"
	MasterPhaseMounting   MasterPhase = "mounting"
	MasterPhaseRecovering MasterPhase = "recovering"
	MasterPhaseStarting   MasterPhase = "starting"
	MasterPhaseServing    MasterPhase = "serving"
	MasterPhaseRestarting MasterPhase = "restarting"
	// MasterPhaseSaving means that mfsmaster still serves, and is saving its metadata before it stops.
	MasterPhaseSaving   MasterPhase = "saving"
	MasterPhaseStopping MasterPhase = "stopping"
	// MasterPhaseUnmounting means that mfsmaster has exited and the replica is being unmounted.
	MasterPhaseUnmounting MasterPhase = "unmounting"
	// MasterPhaseFull means that the replica has no space for the changelog. It stays mounted, and mfsmaster restarts
	// as soon as space is freed. A failover would not help, because the other replica is identical.
	MasterPhaseFull MasterPhase = "full"
	// MasterPhaseFailed means that this node cannot serve. Error has the cause and the next step.
	MasterPhaseFailed MasterPhase = "failed"
)

// MasterStatusSpec is the observed state of mfsmaster on this node.
type MasterStatusSpec struct {
	// Phase is the current step of startup or shutdown. `full` means that mfsmaster waits for free space on the
	// replica, and `failed` that this node cannot serve.
	Phase MasterPhase `yaml:"phase"`
	// Epoch is the epoch in which mfsmaster serves.
	Epoch uint64 `yaml:"epoch"`
	// Mounted is true while the replica's file system is mounted, which prevents demotion to Secondary.
	Mounted bool `yaml:"mounted"`
	// Answering is true if mfsmaster responded to the last MooseFS protocol probe.
	Answering bool `yaml:"answering"`
	// MetaVersion is the metadata version that mfsmaster last reported.
	MetaVersion uint64 `yaml:"metaVersion"`
	// MetadataID is the metadata ID that mfsmaster last reported.
	MetadataID uint64 `yaml:"metadataID"`
	// Formatted is true if this startup created the file system and the initial metadata. The quorum records that
	// before any client is served.
	Formatted bool `yaml:"formatted"`
	// Restarts counts the in-place restarts of mfsmaster in this epoch.
	Restarts int `yaml:"restarts"`
	// Version is the version of mfsmaster, for example `4.57.5`.
	Version string `yaml:"version,omitempty"`
	// ReplicaFree is the free space on the mounted replica, in bytes, minus the size of the next metadata dump. It is
	// rounded down to avoid frequent updates.
	ReplicaFree uint64 `yaml:"replicaFree,omitempty"`
	// TotalSpace is the raw capacity of all chunkservers, in bytes.
	TotalSpace uint64 `yaml:"totalSpace"`
	// FreeSpace is the raw free space of all chunkservers, in bytes.
	FreeSpace uint64 `yaml:"freeSpace"`
	// Chunks is the number of chunks.
	Chunks uint64 `yaml:"chunks"`
	// Chunkservers is the number of connected chunkservers.
	Chunkservers int `yaml:"chunkservers"`
	// Error describes a failure, and the next step.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MasterStatusSpec) DeepCopy() MasterStatusSpec { return s }

// ServingMaster returns the status of this node's master in the serving phase, and nil in any other. It does not check
// that the master currently responds.
func ServingMaster(ctx context.Context, r controller.Reader) (*MasterStatusSpec, error) {
	master, err := Spec[*MasterStatus](ctx, r, MasterStatusID)
	if err != nil {
		return nil, fmt.Errorf("read the master status: %w", err)
	}

	if master == nil || master.Phase != MasterPhaseServing {
		return nil, nil
	}

	return master, nil
}
