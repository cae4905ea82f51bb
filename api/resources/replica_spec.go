package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ReplicaSpecType is the type of ReplicaSpec.
const ReplicaSpecType = resource.Type("ReplicaSpecs.antler")

// ReplicaSpec is the resource around ReplicaSpecSpec.
type ReplicaSpec = typed.Resource[ReplicaSpecSpec, ReplicaSpecExtension]

// ReplicaSpecID is the id of the one ReplicaSpec.
const ReplicaSpecID = resource.ID("meta")

// NewReplicaSpec returns the one ReplicaSpec with an empty spec.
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

// ReplicaSpecSpec is what the replica of this node should be. It exists on metadata
// nodes only.
type ReplicaSpecSpec struct {
	// Device is the backing device.
	Device string `yaml:"device"`
	// Peer is the other replica; empty on a cluster of one.
	Peer        string `yaml:"peer,omitempty"`
	PeerAddress string `yaml:"peerAddress,omitempty"`
	SelfAddress string `yaml:"selfAddress"`
	// Moves counts how often a replica was moved to another node: see port.
	Moves int `yaml:"moves,omitempty"`
	// ConsentID is the quorum's recorded consent to create the replica; without
	// one nothing is ever written to a blank device, and none is attached.
	ConsentID string `yaml:"consentID,omitempty"`
	// Away: the quorum has no replica on this node.
	Away bool `yaml:"away,omitempty"`
	// Formatted says that the replica holds a file system: from then on a blank
	// device is a replacement and never the start of a new history.
	Formatted bool `yaml:"formatted"`
	// Role wanted, and the epoch in which it was granted. An empty role leaves
	// what is as it is: antlerd has just started and knows nothing yet.
	Role  ReplicaRole `yaml:"role"`
	Epoch uint64      `yaml:"epoch"`
	// First is true on the node that declares the two blank replicas equal
	// (the holder of the first epoch, until Formatted).
	First bool `yaml:"first"`
	// Restored is true beside First when metadata was served before and a person
	// has given all replicas up: no two of them are equal then.
	Restored bool `yaml:"restored,omitempty"`
	// PeerYields: the peer served last and has given up in order. It unmounts and
	// becomes secondary by itself, while this node is already granted the epoch.
	PeerYields bool `yaml:"peerYields,omitempty"`
	// PeerTrusted: this node holds the epoch, and for the quorum the peer is up to
	// date as well: it may be granted the next one.
	PeerTrusted bool `yaml:"peerTrusted,omitempty"`
	// HandsOver: another node is to serve soon, and needs this one's peer for that.
	HandsOver bool `yaml:"handsOver,omitempty"`
	// Force breaks off frozen I/O with errors to get out of the primary role:
	// the lease is lost and nothing that is still unwritten may be kept.
	Force bool `yaml:"force"`
	// Discard gives up what only this replica has, by a person's word, once its
	// metadata is saved; PeerDiscards says that the peer's is.
	Discard      bool `yaml:"discard,omitempty"`
	PeerDiscards bool `yaml:"peerDiscards,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ReplicaSpecSpec) DeepCopy() ReplicaSpecSpec { return s }
