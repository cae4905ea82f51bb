package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ReplicaStatusType is the type of ReplicaStatus.
const ReplicaStatusType = resource.Type("ReplicaStatuses.antler")

// ReplicaStatus is the resource around ReplicaStatusSpec.
type ReplicaStatus = typed.Resource[ReplicaStatusSpec, ReplicaStatusExtension]

// ReplicaStatusID is the id of the one ReplicaStatus.
const ReplicaStatusID = resource.ID("meta")

// NewReplicaStatus returns the one ReplicaStatus with an empty spec.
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

// ReplicaPhase of a replica's life on this node.
type ReplicaPhase string

// Phases of a replica.
const (
	ReplicaPhaseUnknown ReplicaPhase = ""
	// ReplicaPhaseMissing: the device is not there (yet).
	ReplicaPhaseMissing ReplicaPhase = "missing"
	// ReplicaPhaseRefused: the device is too small, or holds something that is not ours.
	ReplicaPhaseRefused ReplicaPhase = "refused"
	// ReplicaPhaseBlank: the device is blank and waits for the quorum's consent.
	ReplicaPhaseBlank ReplicaPhase = "blank"
	// ReplicaPhaseDown: ours, but not attached.
	ReplicaPhaseDown ReplicaPhase = "down"
	// ReplicaPhaseUp: attached, and connected or trying to.
	ReplicaPhaseUp ReplicaPhase = "up"
)

// Comparison says what is not in order with the two replicas' contents.
type Comparison string

// What comparing has come to; "" is that they are the same, or that nothing is compared.
const (
	// ComparisonOutstanding: they are going to be compared, and weren't yet.
	ComparisonOutstanding Comparison = "outstanding"
	// ComparisonDifferent: they aren't the same, and nobody knows which is right.
	ComparisonDifferent Comparison = "different"
)

// ReplicaStatusSpec is what the replica of this node is.
type ReplicaStatusSpec struct {
	Phase ReplicaPhase `yaml:"phase"`
	// Device is the DRBD device (/dev/drbd0), Backing the disk beneath it.
	Device  string `yaml:"device,omitempty"`
	Backing string `yaml:"backing,omitempty"`
	// Size in bytes of a device that is not attached.
	Size int64 `yaml:"size,omitempty"`
	// Version of the kernel's DRBD.
	Version DRBDVersion `yaml:"version,omitempty"`
	// Peer is the node with the other replica, as DRBD is configured.
	Peer string `yaml:"peer,omitempty"`
	// Role, Disk, PeerRole, PeerDisk and Connection are DRBD's own words, as
	// `drbdsetup events2` prints them.
	Role       ReplicaRole `yaml:"role,omitempty"`
	Disk       string      `yaml:"disk,omitempty"`
	Connection string      `yaml:"connection,omitempty"`
	PeerRole   ReplicaRole `yaml:"peerRole,omitempty"`
	PeerDisk   string      `yaml:"peerDisk,omitempty"`
	// Suspended says why I/O is frozen ("" when it is not): user, fencing, ...
	Suspended string `yaml:"suspended,omitempty"`
	// SyncPercent done while resynchronising, in 0..100; 100 otherwise.
	SyncPercent float64 `yaml:"syncPercent"`
	// Epoch for which Role was reached.
	Epoch uint64 `yaml:"epoch"`
	// FailedEpoch is the epoch in which promoting was given up; Error says why.
	FailedEpoch uint64 `yaml:"failedEpoch,omitempty"`
	// SplitBrain: this replica and its peer were written apart from each other, and
	// stay apart.
	SplitBrain bool `yaml:"splitBrain,omitempty"`
	// BrokenOff: this node has let go of its disk to get out of the primary role.
	// Whoever holds the epoch, it has to become secondary and to attach the disk
	// again before it is served from.
	BrokenOff bool `yaml:"brokenOff,omitempty"`
	// Comparing: DRBD reads all of both replicas to compare them. Compared is when that
	// last found them to be the same, on the connection that they have now; Sound says that
	// it did since this node was started.
	Sound     bool      `yaml:"sound"`
	Comparing bool      `yaml:"comparing,omitempty"`
	Compared  time.Time `yaml:"compared,omitempty"`
	// Comparison is what this side, if it serves, knows of both on the connection that
	// they have now.
	Comparison Comparison `yaml:"comparison,omitempty"`
	// IOErrors counts errors of the backing disk since start; the disk is
	// detached at the first.
	IOErrors int `yaml:"ioErrors,omitempty"`
	// Error says what is wrong and what to do next.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ReplicaStatusSpec) DeepCopy() ReplicaStatusSpec { return s }

// ReadyFor reports whether the replica can be served from in the epoch. It may
// have an Error all the same: one about its peer.
func (s ReplicaStatusSpec) ReadyFor(epoch uint64) bool { return s.Usable() && s.Epoch == epoch }

// Usable reports whether the replica is primary, its disk good and not about to be
// let go of, and its I/O not suspended for another reason than to wait for the
// quorum's word.
func (s ReplicaStatusSpec) Usable() bool {
	frozen := s.Suspended != "" && !WaitsForFencing(s.Suspended)

	return s.Phase == ReplicaPhaseUp && s.Role == RolePrimary && s.Disk == DiskUpToDate && !s.BrokenOff && !frozen
}
