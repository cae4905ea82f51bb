package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ReplicaSpecType is the type of ReplicaSpec.
const ReplicaSpecType = resource.Type("ReplicaSpecs.antler")

// ReplicaSpec is the resource that holds a ReplicaSpecSpec.
type ReplicaSpec = typed.Resource[ReplicaSpecSpec, ReplicaSpecExtension]

// ReplicaSpecID is the ID of the singleton ReplicaSpec.
const ReplicaSpecID = resource.ID("meta")

// NewReplicaSpec returns the singleton ReplicaSpec with an empty spec.
func NewReplicaSpec() *ReplicaSpec {
	return typed.NewResource[ReplicaSpecSpec, ReplicaSpecExtension](
		Metadata(ReplicaSpecType, ReplicaSpecID), ReplicaSpecSpec{})
}

// ReplicaSpecExtension defines the type for COSI.
type ReplicaSpecExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (ReplicaSpecExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(ReplicaSpecType, "replicaspec")
}

// ReplicaSpecSpec is the desired state of this node's replica. It exists only on metadata nodes.
type ReplicaSpecSpec struct {
	// Device is the backing device.
	Device string `yaml:"device"`
	// Peer is the node that holds the other replica. It is empty in a single-node cluster.
	Peer string `yaml:"peer,omitempty"`
	// PeerAddress is the peer's IP address.
	PeerAddress string `yaml:"peerAddress,omitempty"`
	// SelfAddress is this node's IP address.
	SelfAddress string `yaml:"selfAddress"`
	// Moves counts the moves of a replica to another node. DRBD uses port 7789 plus this number modulo 8.
	Moves int `yaml:"moves,omitempty"`
	// ConsentID is the quorum's recorded consent to create this replica. Without it, a blank device is never written
	// and no device is attached.
	ConsentID string `yaml:"consentID,omitempty"`
	// Away is true if the quorum assigns no replica to this node.
	Away bool `yaml:"away,omitempty"`
	// Formatted is true once the replicas hold a file system. From then on, a blank device is a replacement and never
	// starts a new history.
	Formatted bool `yaml:"formatted"`
	// Role is the desired DRBD role. It is empty just after antlerd starts, which leaves the current role unchanged.
	Role ReplicaRole `yaml:"role"`
	// Epoch is the epoch in which the role was granted.
	Epoch uint64 `yaml:"epoch"`
	// First is true on the node that declares the two blank replicas in sync: the holder of the first epoch, until
	// `formatted` is true.
	First bool `yaml:"first"`
	// Restored is true together with `first` if metadata was served before and an operator has abandoned all replicas
	// for a restore. The replicas cannot be assumed to be in sync then.
	Restored bool `yaml:"restored,omitempty"`
	// Forced is true if an operator granted this epoch, by a forced failover or a restore.
	Forced bool `yaml:"forced,omitempty"`
	// PeerYields is true if the peer was active last and has stepped down gracefully. It unmounts and demotes itself
	// while this node already holds the new epoch.
	PeerYields bool `yaml:"peerYields,omitempty"`
	// PeerTrusted is true if this node holds the epoch and the quorum also considers the peer up to date, so the peer
	// could be granted the next epoch.
	PeerTrusted bool `yaml:"peerTrusted,omitempty"`
	// HandsOver is true while this node is stepping down for a switchover or a shutdown. The peer must stay ready to
	// take over, so no online verify is started.
	HandsOver bool `yaml:"handsOver,omitempty"`
	// Force aborts suspended I/O with errors, so that the node can leave the Primary role. It is set when the lease is
	// lost, and pending writes must not complete.
	Force bool `yaml:"force"`
	// InUse is true while the device may be mounted. The resource is not taken down meanwhile.
	InUse bool `yaml:"inUse,omitempty"`
	// Discard is true if an operator has discarded this replica's diverged writes. They are overwritten once its
	// metadata has been saved.
	Discard bool `yaml:"discard,omitempty"`
	// PeerDiscards is true if an operator has discarded the peer's diverged writes.
	PeerDiscards bool `yaml:"peerDiscards,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ReplicaSpecSpec) DeepCopy() ReplicaSpecSpec { return s }
