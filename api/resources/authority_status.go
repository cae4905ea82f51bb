package resources

import (
	"maps"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// AuthorityStatusType is the type of AuthorityStatus.
const AuthorityStatusType = resource.Type("AuthorityStatuses.antler")

// AuthorityStatusID is the ID of the singleton AuthorityStatus.
const AuthorityStatusID = resource.ID("authority")

// AuthorityStatus is the resource that holds an AuthorityStatusSpec.
type AuthorityStatus = typed.Resource[AuthorityStatusSpec, AuthorityStatusExtension]

// NewAuthorityStatus returns the singleton AuthorityStatus with an empty spec.
func NewAuthorityStatus() *AuthorityStatus {
	return typed.NewResource[AuthorityStatusSpec, AuthorityStatusExtension](
		Metadata(AuthorityStatusType, AuthorityStatusID), AuthorityStatusSpec{})
}

// AuthorityStatusExtension defines the type for COSI.
type AuthorityStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (AuthorityStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(AuthorityStatusType, "authority")
}

// AuthorityStatusSpec is this node's view of the replicated state, and its own lease and Raft status.
type AuthorityStatusSpec struct {
	// Phase is the cluster's bootstrap phase: empty before the consent, `forming` while the replicas and the file
	// system may be created, and `formed` afterwards.
	Phase AuthorityPhase `yaml:"phase"`
	// ConsentID is the random ID of the consent, the quorum's one-time authorization to initialize blank replicas.
	ConsentID string `yaml:"consentID,omitempty"`
	// OwnConsent is the consent ID for this node's replica. It is empty on a node without one, and until a leader has
	// responded since antlerd started.
	OwnConsent string `yaml:"ownConsent,omitempty"`
	// Away is true if the quorum assigns no replica to this node. It is false until a leader has responded since
	// antlerd started.
	Away bool `yaml:"away,omitempty"`
	// ClusterID is the cluster's UUID, as recorded with the consent.
	ClusterID string `yaml:"clusterID,omitempty"`

	// Epoch is the number of the latest grant of the right to run mfsmaster.
	Epoch uint64 `yaml:"epoch"`
	// Holder is the node that holds the epoch. It is empty before the first grant and after a release.
	Holder string `yaml:"holder,omitempty"`
	// LastHolder is the node that was granted the epoch, even if it has since released it.
	LastHolder string `yaml:"lastHolder,omitempty"`
	// Target is the destination of a requested switchover.
	Target string `yaml:"target,omitempty"`
	// Discard is the node whose diverged writes an operator has discarded in this epoch. Its replica is resynced from
	// the holder's.
	Discard string `yaml:"discard,omitempty"`
	// Hold is the extra delay before the next grant, which covers a planned restart of antlerd on the holder. It is at
	// most 30s.
	Hold time.Duration `yaml:"hold,omitempty"`

	// Replicas lists the nodes that hold a metadata replica.
	Replicas []string `yaml:"replicas,omitempty"`
	// Moves counts the moves of a replica to another node.
	Moves int `yaml:"moves,omitempty"`
	// UpToDate lists the replicas that have every acknowledged write.
	UpToDate []string `yaml:"upToDate,omitempty"`
	// Formatted is true once the file system and the initial metadata exist.
	Formatted bool `yaml:"formatted"`
	// MetaVersion is the highest metadata version that the quorum knows was served.
	MetaVersion uint64 `yaml:"metaVersion,omitempty"`
	// MetadataID is the MooseFS ID of the metadata. It is 0 until a master has served.
	MetadataID uint64 `yaml:"metadataID,omitempty"`
	// GiveUps maps each node to the record of its last step-down.
	GiveUps map[string]GiveUp `yaml:"giveUps,omitempty"`
	// Audit lists the last 32 operator commands, oldest first.
	Audit []Audit `yaml:"audit,omitempty"`
	// Guards maps each node that self-fences on quorum loss to its guarantee.
	Guards map[string]Guard `yaml:"guards,omitempty"`
	// TimingProfile is the name of the recorded timing profile. Without one, each node uses the standard times,
	// multiplied by the kernel parameter `antler.patience`.
	TimingProfile string `yaml:"timingProfile,omitempty"`
	// LeaseTTL is the length of a lease.
	LeaseTTL time.Duration `yaml:"leaseTTL,omitempty"`
	// GrantWait is how long the leader waits for a silent holder before it grants the next epoch. For some seconds after
	// a change of the timing profile, it is that of the slowest profile.
	GrantWait time.Duration `yaml:"grantWait,omitempty"`

	// Self is this node's name.
	Self string `yaml:"self"`
	// IsHolder is true if this node holds the epoch and has not stepped down.
	IsHolder bool `yaml:"isHolder"`
	// LeaseValid is true if this node has an unexpired lease, and so may serve in the epoch.
	LeaseValid bool `yaml:"leaseValid"`
	// Paused is true from the expiry of the lease until it is renewed, or another node could be granted an epoch.
	// mfsmaster then runs but does not answer, and the replica stays primary.
	Paused bool `yaml:"paused,omitempty"`
	// LeaseUntil is the expiry of the lease, by this node's clock. Each lease renewal extends it, but this field is
	// updated only when another field changes.
	LeaseUntil time.Time `yaml:"leaseUntil,omitempty"`
	// Starting is true while a restarted antlerd has no lease yet, and its previous lease may still be valid. It then
	// neither stops nor starts mfsmaster. This lasts until that lease expires or another node is seen to be the holder.
	Starting bool `yaml:"starting"`
	// Leaving is true while this node is shutting down.
	Leaving bool `yaml:"leaving,omitempty"`

	// Leader is the name of the Raft leader.
	Leader string `yaml:"leader,omitempty"`
	// HaveQuorum is true if a Raft leader has responded to this node within the lease duration.
	HaveQuorum bool `yaml:"haveQuorum"`
	// Voting is true if this node participates in Raft. If a voter does not, `error` explains why.
	Voting bool `yaml:"voting"`

	// Members lists all nodes, as the leader sees them.
	Members []MemberStatus `yaml:"members,omitempty"`
	// Reason describes what the cluster is waiting for, and the next step. It is empty while there is a holder.
	Reason string `yaml:"reason,omitempty"`
	// Error describes a problem with this node's part in the quorum, and the next step.
	Error string `yaml:"error,omitempty"`
}

// MemberStatus is a node as the leader sees it.
type MemberStatus struct {
	// Name is the node's name.
	Name string `yaml:"name"`
	// Address is the host and port of the node's API.
	Address string `yaml:"address"`
	// Voter is true for metadata nodes and witnesses.
	Voter bool `yaml:"voter"`
	// Roles lists the node's configured roles.
	Roles []string `yaml:"roles,omitempty"`
	// LastSeen is the leader's last contact with an unreachable node, by this node's clock, rounded to the second. It
	// is unset while the node is alive.
	LastSeen time.Time `yaml:"lastSeen,omitempty"`
	// Alive is true if the node has recently contacted the leader.
	Alive bool `yaml:"alive"`
	// Voting is true if the node is a voter, is alive, and has not reported that it does not participate in Raft.
	Voting bool `yaml:"voting,omitempty"`
	// Unstable is true if the node reports that it has repeatedly lost contact with the leader.
	Unstable bool `yaml:"unstable,omitempty"`
}

// Entitled reports whether this node keeps the active role: its lease is valid, or has only just expired.
func (s AuthorityStatusSpec) Entitled() bool { return s.LeaseValid || s.Paused }

// MayRun reports whether mfsmaster may run on this node now: the node is entitled, or antlerd has just restarted and
// its previous lease may still be valid.
func (s AuthorityStatusSpec) MayRun() bool { return s.Entitled() || s.Starting }

// OtherReplica returns the first other node that holds a replica, which with DRBD is the peer, or "" if there is none.
func (s AuthorityStatusSpec) OtherReplica() string { return OtherThan(s.Self, s.Replicas) }

// OtherThan returns the first of nodes that is not self, or "".
func OtherThan(self string, nodes []string) string {
	for _, n := range nodes {
		if n != self {
			return n
		}
	}

	return ""
}

// LastForced returns the latest forced failover or restore in the audit trail, or the zero value. Such a grant ignores
// what other replicas and copies hold. Metadata served before it may therefore be ahead of the metadata served after
// it, and version numbers are reused from that point.
func (s AuthorityStatusSpec) LastForced() Audit {
	for _, a := range slices.Backward(s.Audit) {
		if a.Kind == CommandForceGrant || a.Kind == CommandRestore {
			return a
		}
	}

	return Audit{}
}

// HandingOver reports whether this node is stepping down gracefully, for a switchover or a shutdown.
func (s AuthorityStatusSpec) HandingOver() bool {
	return s.Leaving || s.Target != "" && s.Target != s.Self
}

// DeepCopy implements typed.DeepCopyable.
func (s AuthorityStatusSpec) DeepCopy() AuthorityStatusSpec {
	s.Replicas, s.UpToDate, s.Audit = slices.Clone(s.Replicas), slices.Clone(s.UpToDate), slices.Clone(s.Audit)
	s.GiveUps, s.Guards = maps.Clone(s.GiveUps), maps.Clone(s.Guards)
	s.Members = slices.Clone(s.Members)

	for i := range s.Members {
		s.Members[i].Roles = slices.Clone(s.Members[i].Roles)
	}

	return s
}
