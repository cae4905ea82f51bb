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

// AuthorityStatusID is the id of the one AuthorityStatus.
const AuthorityStatusID = resource.ID("authority")

// AuthorityStatus is the resource around AuthorityStatusSpec.
type AuthorityStatus = typed.Resource[AuthorityStatusSpec, AuthorityStatusExtension]

// NewAuthorityStatus returns the one AuthorityStatus with an empty spec.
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

// AuthorityStatusSpec is the record as this node knows it, and this node's part.
type AuthorityStatusSpec struct {
	Phase     AuthorityPhase `yaml:"phase"`
	ConsentID string         `yaml:"consentID,omitempty"`
	// OwnConsent is that for this node's replica, and Away says that it is to have none.
	// Neither is set before a leader has answered this run of antlerd.
	OwnConsent string `yaml:"ownConsent,omitempty"`
	Away       bool   `yaml:"away,omitempty"`
	ClusterID  string `yaml:"clusterID,omitempty"`

	Epoch      uint64 `yaml:"epoch"`
	Holder     string `yaml:"holder,omitempty"`
	LastHolder string `yaml:"lastHolder,omitempty"`
	Target     string `yaml:"target,omitempty"`
	// Discard is the replica whose own writes a person has given up in this epoch:
	// it is to be filled from the holder's.
	Discard string `yaml:"discard,omitempty"`
	// Hold is how much longer than usual the next grant waits, for a planned
	// restart of antlerd on the holder.
	Hold time.Duration `yaml:"hold,omitempty"`

	// Replicas hold the metadata; those in UpToDate have every acknowledged
	// write.
	Replicas []string `yaml:"replicas,omitempty"`
	// Moves counts how often one was moved to another node.
	Moves    int      `yaml:"moves,omitempty"`
	UpToDate []string `yaml:"upToDate,omitempty"`
	// Formatted: file system and first metadata exist.
	Formatted bool `yaml:"formatted"`
	// MetaVersion is the highest ever served; MetadataID is 0 before the first.
	MetaVersion uint64 `yaml:"metaVersion,omitempty"`
	MetadataID  uint64 `yaml:"metadataID,omitempty"`
	// GiveUps is each node's last release.
	GiveUps map[string]GiveUp `yaml:"giveUps,omitempty"`
	Audit   []Audit           `yaml:"audit,omitempty"`
	// Guards are the nodes that reset themselves when they hear nothing of the
	// quorum, and which of them surely have.
	Guards map[string]Guard `yaml:"guards,omitempty"`

	Self string `yaml:"self"`
	// IsHolder: this node holds Epoch and has not given it up.
	IsHolder bool `yaml:"isHolder"`
	// LeaseValid: this node may serve in Epoch, until LeaseUntil (of this
	// node's clock; it moves on with each renewal and is written as it was when
	// anything else changed).
	LeaseValid bool      `yaml:"leaseValid"`
	LeaseUntil time.Time `yaml:"leaseUntil,omitempty"`
	// Starting: antlerd was just started and has had no lease of its own yet, and
	// the one that its last run got may be valid: what serves on this node is left
	// as it is, and nothing is started. That ends with that lease, or as soon as
	// somebody else is seen to be the holder.
	Starting bool `yaml:"starting"`
	// Leaving: this machine goes down.
	Leaving bool `yaml:"leaving,omitempty"`

	// Leader of the quorum, and whether this node hears from it.
	Leader     string `yaml:"leader,omitempty"`
	HaveQuorum bool   `yaml:"haveQuorum"`
	// Voting: this node takes part in Raft. A voter that doesn't says in Error
	// why.
	Voting bool `yaml:"voting"`

	Members []MemberStatus `yaml:"members,omitempty"`
	// Reason is what the cluster waits for, and what to do about it; empty while
	// somebody holds.
	Reason string `yaml:"reason,omitempty"`
	// Error is what is wrong with this node's own part, and what to do about it.
	Error string `yaml:"error,omitempty"`
}

// MemberStatus is a node as the leader sees it.
type MemberStatus struct {
	Name    string   `yaml:"name"`
	Address string   `yaml:"address"`
	Voter   bool     `yaml:"voter"`
	Roles   []string `yaml:"roles,omitempty"`
	// LastSeen is when the leader last heard from a node that is not Alive, by this
	// node's clock to the second; it is not told of one that is.
	LastSeen time.Time `yaml:"lastSeen,omitempty"`
	Alive    bool      `yaml:"alive"`
}

// MayServe reports whether a master may serve on this node now: with a lease
// that is known to be valid, or when nothing is known yet.
func (s AuthorityStatusSpec) MayServe() bool { return s.LeaseValid || s.Starting }

// OtherReplica is the node beside this one that holds a replica; "" for none.
func (s AuthorityStatusSpec) OtherReplica() string { return OtherThan(s.Self, s.Replicas) }

// OtherThan self is the first of the nodes that is another one, or "".
func OtherThan(self string, nodes []string) string {
	for _, n := range nodes {
		if n != self {
			return n
		}
	}

	return ""
}

// Forced is how a person last granted an epoch, whatever other replicas and copies held; zero if nobody has lately. What
// was served until then may go further than what was served next, and the versions after that are counted anew.
func (s AuthorityStatusSpec) Forced() Audit {
	for _, a := range slices.Backward(s.Audit) {
		if a.Kind == CommandForceGrant || a.Kind == CommandRestore {
			return a
		}
	}

	return Audit{}
}

// HandsOver reports whether this node gives up in order what it serves: for a
// switchover, or because it goes down.
func (s AuthorityStatusSpec) HandsOver() bool {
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
