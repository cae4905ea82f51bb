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

// MasterStatus is the resource around MasterStatusSpec.
type MasterStatus = typed.Resource[MasterStatusSpec, MasterStatusExtension]

// MasterStatusID is the id of the one MasterStatus.
const MasterStatusID = resource.ID("master")

// NewMasterStatus returns the one MasterStatus with an empty spec.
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

// MasterPhase is the step of taking over, in order, or of giving up.
type MasterPhase string

// Phases of the master on this node.
const (
	MasterPhaseStopped    MasterPhase = "stopped"
	MasterPhaseFormatting MasterPhase = "formatting"
	MasterPhaseMounting   MasterPhase = "mounting"
	MasterPhaseRecovering MasterPhase = "recovering"
	MasterPhaseStarting   MasterPhase = "starting"
	MasterPhaseServing    MasterPhase = "serving"
	MasterPhaseRestarting MasterPhase = "restarting"
	// MasterPhaseSaving: it serves still, and saves its metadata before it stops.
	MasterPhaseSaving   MasterPhase = "saving"
	MasterPhaseStopping MasterPhase = "stopping"
	// MasterPhaseUnmounting: no mfsmaster runs any more, and its file system goes.
	MasterPhaseUnmounting MasterPhase = "unmounting"
	// MasterPhaseFull: its file system has no room for the changelog. It stays mounted, and the
	// master is started again as soon as somebody has made room: the other replica is the
	// same, so it is no better.
	MasterPhaseFull MasterPhase = "full"
	// MasterPhaseFailed: this node can't serve; Error says why and what to do.
	MasterPhaseFailed MasterPhase = "failed"
)

// MasterStatusSpec is what mfsmaster on this node is.
type MasterStatusSpec struct {
	Phase MasterPhase `yaml:"phase"`
	// Epoch it serves in.
	Epoch uint64 `yaml:"epoch"`
	// Mounted says that the replica's file system is mounted: while it is, the
	// replica can't become secondary.
	Mounted bool `yaml:"mounted"`
	// Answering says that the last probe over MooseFS's protocol was answered.
	Answering bool `yaml:"answering"`
	// MetaVersion and MetadataID as the master last told them.
	MetaVersion uint64 `yaml:"metaVersion"`
	MetadataID  uint64 `yaml:"metadataID"`
	// Formatted says that this pass created the file system and the first
	// metadata; the authority records it before anything is served.
	Formatted bool `yaml:"formatted"`
	// Restarts in place since this epoch began.
	Restarts int `yaml:"restarts"`
	// Version of mfsmaster, for example "4.57.5".
	Version string `yaml:"version,omitempty"`
	// ReplicaFree is what the replica's file system has left while it is mounted, beside what the next
	// dump takes, in bytes, rounded down so that not each change of it is news.
	ReplicaFree uint64 `yaml:"replicaFree,omitempty"`
	// TotalSpace and FreeSpace in bytes, Chunks and missing copies as the
	// master counts them.
	TotalSpace   uint64 `yaml:"totalSpace"`
	FreeSpace    uint64 `yaml:"freeSpace"`
	Chunks       uint64 `yaml:"chunks"`
	Chunkservers int    `yaml:"chunkservers"`
	// Error says what went wrong and what to do next.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s MasterStatusSpec) DeepCopy() MasterStatusSpec { return s }

// ServingMaster returns the status of this node's master while it serves, and nil otherwise.
// Whether it answers at the moment is another question.
func ServingMaster(ctx context.Context, r controller.Reader) (*MasterStatusSpec, error) {
	master, err := Spec[*MasterStatus](ctx, r, MasterStatusID)
	if err != nil {
		return nil, fmt.Errorf("see whether the master serves here: %w", err)
	}

	if master == nil || master.Phase != MasterPhaseServing {
		return nil, nil
	}

	return master, nil
}
