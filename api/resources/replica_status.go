package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ReplicaStatusType is the type of ReplicaStatus.
const ReplicaStatusType = resource.Type("ReplicaStatuses.antler")

// ReplicaStatus is the resource that holds a ReplicaStatusSpec.
type ReplicaStatus = typed.Resource[ReplicaStatusSpec, ReplicaStatusExtension]

// ReplicaStatusID is the ID of the singleton ReplicaStatus.
const ReplicaStatusID = resource.ID("meta")

// NewReplicaStatus returns the singleton ReplicaStatus with an empty spec.
func NewReplicaStatus() *ReplicaStatus {
	return typed.NewResource[ReplicaStatusSpec, ReplicaStatusExtension](
		Metadata(ReplicaStatusType, ReplicaStatusID), ReplicaStatusSpec{})
}

// ReplicaStatusExtension defines the type for COSI.
type ReplicaStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (ReplicaStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(ReplicaStatusType, "replica")
}

// ReplicaPhase is the state of this node's replica device.
type ReplicaPhase string

// Replica phases.
const (
	// ReplicaPhaseUnknown means that the state has not been determined yet.
	ReplicaPhaseUnknown ReplicaPhase = ""
	// ReplicaPhaseMissing means that the device does not exist, or has not appeared yet.
	ReplicaPhaseMissing ReplicaPhase = "missing"
	// ReplicaPhaseRefused means that the device is too small or holds foreign data.
	ReplicaPhaseRefused ReplicaPhase = "refused"
	// ReplicaPhaseBlank means that the device is blank and waits for the quorum's consent.
	ReplicaPhaseBlank ReplicaPhase = "blank"
	// ReplicaPhaseDown means that the device holds this cluster's replica but is not attached.
	ReplicaPhaseDown ReplicaPhase = "down"
	// ReplicaPhaseUp means that the device is attached, and DRBD is connected or connecting.
	ReplicaPhaseUp ReplicaPhase = "up"
)

// VerifyState is the state of the DRBD online verify of the two replicas.
type VerifyState string

// Online verify states. The empty state means that the replicas match, or that no verify is due.
const (
	// VerifyPending means that an online verify is due and has not finished.
	VerifyPending VerifyState = "outstanding"
	// VerifyMismatch means that the replicas differ, and it is unknown which one is correct.
	VerifyMismatch VerifyState = "different"
)

// ReplicaStatusSpec is the observed state of this node's replica.
type ReplicaStatusSpec struct {
	// Phase is the state of the backing device: `missing`, `refused` (too small, or holds foreign data), `blank` (waits
	// for the consent), `down` (not attached) or `up`. It is empty until it has been determined.
	Phase ReplicaPhase `yaml:"phase"`
	// Device is the DRBD device, `/dev/drbd0`.
	Device string `yaml:"device,omitempty"`
	// Backing is the disk or partition beneath the DRBD device.
	Backing string `yaml:"backing,omitempty"`
	// Size is the size of the backing device, in bytes. It is set while the device is not attached.
	Size int64 `yaml:"size,omitempty"`
	// Version is the release series of the kernel's DRBD.
	Version DRBDVersion `yaml:"version,omitempty"`
	// Peer is the node that DRBD is configured to replicate to.
	Peer string `yaml:"peer,omitempty"`
	// Role is this node's DRBD role. It and the next four fields have the values that `drbdsetup events2` prints.
	Role ReplicaRole `yaml:"role,omitempty"`
	// Disk is this node's DRBD disk state, such as `UpToDate`.
	Disk string `yaml:"disk,omitempty"`
	// Connection is the DRBD connection state, such as `Connected`.
	Connection string `yaml:"connection,omitempty"`
	// PeerRole is the peer's DRBD role.
	PeerRole ReplicaRole `yaml:"peerRole,omitempty"`
	// PeerDisk is the peer's DRBD disk state.
	PeerDisk string `yaml:"peerDisk,omitempty"`
	// Suspended is the reason why DRBD has suspended I/O: `user`, `no-data`, `fencing` or `quorum`. It is empty if I/O
	// is not suspended.
	Suspended string `yaml:"suspended,omitempty"`
	// SyncPercent is the progress of a resync, from 0 to 100. It is 100 if no resync is running.
	SyncPercent float64 `yaml:"syncPercent"`
	// Epoch is the epoch for which `role` was reached.
	Epoch uint64 `yaml:"epoch"`
	// FailedEpoch is the epoch in which promotion failed and was abandoned. `error` has the cause.
	FailedEpoch uint64 `yaml:"failedEpoch,omitempty"`
	// SplitBrain is true if the replica has diverged from its peer and stays disconnected from it.
	SplitBrain bool `yaml:"splitBrain,omitempty"`
	// BrokenOff is true if this node aborted suspended I/O with a forced detach, to leave the Primary role. Whichever
	// node holds the epoch, this replica must be demoted and reattached before it can serve.
	BrokenOff bool `yaml:"brokenOff,omitempty"`
	// Sound is true if an online verify has found the replicas identical since this node booted.
	Sound bool `yaml:"sound"`
	// Comparing is true while a DRBD online verify reads and compares both replicas.
	Comparing bool `yaml:"comparing,omitempty"`
	// Compared is the time at which an online verify last found the replicas identical on the current connection.
	Compared time.Time `yaml:"compared,omitempty"`
	// Comparison is the active node's online verify state for the current connection: `outstanding` until a due verify
	// finishes, and `different` after a mismatch. It is empty if the replicas match or no verify is due.
	Comparison VerifyState `yaml:"comparison,omitempty"`
	// MetaVersion is the metadata version that a replica of the raft engine has reached.
	MetaVersion uint64 `yaml:"metaVersion,omitempty"`
	// IOErrors counts the I/O errors of the backing disk since startup. The first error detaches the disk.
	IOErrors int `yaml:"ioErrors,omitempty"`
	// Error describes a failure, and the next step.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ReplicaStatusSpec) DeepCopy() ReplicaStatusSpec { return s }

// ReadyFor reports whether mfsmaster can serve from the replica in the epoch. A ready replica can still have an Error
// about its peer.
func (s ReplicaStatusSpec) ReadyFor(epoch uint64) bool { return s.Usable() && s.Epoch == epoch }

// Usable reports whether the replica is Primary with an up-to-date disk, is not being force-detached, and has no I/O
// suspended except to wait for fencing.
func (s ReplicaStatusSpec) Usable() bool {
	frozen := s.Suspended != "" && !WaitsForFencing(s.Suspended)

	return s.Phase == ReplicaPhaseUp && s.Role == RolePrimary && s.Disk == DiskUpToDate && !s.BrokenOff && !frozen
}
