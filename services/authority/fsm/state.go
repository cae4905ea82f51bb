package fsm

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Phase is the cluster's bootstrap phase.
type Phase string

const (
	// PhaseNone means that no consent is recorded yet. No replica device may be modified.
	PhaseNone Phase = ""
	// PhaseForming means that the consent is recorded. The replicas and the file system may be created.
	PhaseForming Phase = "forming"
	// PhaseFormed means that the file system and the metadata exist. Nothing is formatted again.
	PhaseFormed Phase = "formed"
)

// maxAudit is the number of operator commands that the audit trail keeps.
const maxAudit = 32

// stateVersion is the version of the snapshot format.
const stateVersion = 1

// State is the replicated state. The zero value is the state of a cluster before its consent.
type State struct {
	Phase Phase `json:"phase"`
	// ConsentID is the random ID of the consent, the quorum's one-time authorization to initialize blank replicas.
	ConsentID string `json:"consentID,omitempty"`
	ClusterID string `json:"clusterID,omitempty"`
	// Replicas are the nodes that hold a metadata replica. The voters are in Raft's configuration, not in the state.
	Replicas []string `json:"replicas,omitempty"`
	// Consents has the consent ID of each replica that was added by a move, keyed by node. See ConsentFor.
	Consents map[string]string `json:"consents,omitempty"`
	// Moves is the number of times that a replica was moved to another node.
	Moves int `json:"moves,omitempty"`

	Epoch uint64 `json:"epoch"`
	// Holder is the node that holds Epoch. It is empty before the first grant and after a release.
	Holder string `json:"holder,omitempty"`
	// LastHolder is the node that was granted Epoch. A release does not clear it.
	LastHolder string `json:"lastHolder,omitempty"`
	// Target is the node that a pending switchover requests as the next holder.
	Target string `json:"target,omitempty"`
	// HoldMS is the extra delay before the next grant, in milliseconds. HoldSeq is the sequence number of the request
	// that set it.
	HoldMS  int64  `json:"holdMS,omitempty"`
	HoldSeq uint64 `json:"holdSeq,omitempty"`

	// UpToDate are the replicas that have every acknowledged write, sorted.
	UpToDate []string `json:"upToDate,omitempty"`
	// Observed has, for each replica, the sequence number of the last observation in this epoch that changed or
	// confirmed its membership of UpToDate.
	Observed map[string]uint64 `json:"observed,omitempty"`

	// Discard is the replica whose diverged writes the operator has discarded in this epoch.
	Discard string `json:"discard,omitempty"`

	// MetaVersion is the highest metadata version recorded as served, and MetadataID identifies that metadata.
	MetaVersion uint64 `json:"metaVersion,omitempty"`
	MetadataID  uint64 `json:"metadataID,omitempty"`

	// Log is the position of the changelog with the raft engine. It is not sent between nodes.
	Log Log `json:"log,omitzero"`

	// GiveUps has the last release of each node.
	GiveUps map[string]GiveUp `json:"giveUps,omitempty"`
	// Guards has the nodes that self-fence when they lose contact with the quorum. See guard.go.
	Guards map[string]Guard `json:"guards,omitempty"`
	// Profile is the name of the timing profile, or empty if none is recorded. ProfileChange is the ID of its last
	// change, for as long as a lease from before the change may be valid. See profile.go.
	Profile       string `json:"profile,omitempty"`
	ProfileChange string `json:"profileChange,omitempty"`

	// Audit has the most recent operator commands, oldest first.
	Audit []Audit `json:"audit,omitempty"`
}

// GiveUp records why a node released an epoch.
type GiveUp struct {
	Epoch  uint64 `json:"epoch"`
	Failed bool   `json:"failed,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Streak is the number of consecutive failures since the node last served.
	Streak int `json:"streak,omitempty"`
}

// Audit is an entry of the audit trail: an operator command, its author and its reason.
type Audit struct {
	Kind  Kind   `json:"kind"`
	Node  string `json:"node,omitempty"`
	Epoch uint64 `json:"epoch"`
	Who   string `json:"who"`
	Why   string `json:"why"`
	At    int64  `json:"at"`
}

// Formatted reports whether the file system and the metadata exist.
func (s State) Formatted() bool { return s.Phase == PhaseFormed }

// IsReplica reports whether the node holds a replica.
func (s State) IsReplica(node string) bool { return slices.Contains(s.Replicas, node) }

// ConsentFor returns the consent ID under which the node may create its replica, or "" if it has no replica. A moved
// replica has its own consent. Data that an earlier replica left on the node's disk was created under another consent,
// and is therefore invalid.
func (s State) ConsentFor(node string) string {
	if !s.IsReplica(node) {
		return ""
	}

	if own := s.Consents[node]; own != "" {
		return own
	}

	return s.ConsentID
}

// IsUpToDate reports whether the node has every acknowledged write.
func (s State) IsUpToDate(node string) bool { return slices.Contains(s.UpToDate, node) }

// HoldFor returns the time by which the hold extends GrantWait for the next grant.
func (s State) HoldFor() time.Duration { return time.Duration(s.HoldMS) * time.Millisecond }

// Clone returns a deep copy.
func (s State) Clone() State {
	s.Replicas = slices.Clone(s.Replicas)
	s.Consents = maps.Clone(s.Consents)
	s.UpToDate = slices.Clone(s.UpToDate)
	s.Observed = maps.Clone(s.Observed)
	s.GiveUps = maps.Clone(s.GiveUps)
	s.Guards = maps.Clone(s.Guards)
	s.Audit = slices.Clone(s.Audit)

	return s
}

// snapshot is the encoding of a Raft snapshot.
type snapshot struct {
	Version int    `json:"v"`
	Index   uint64 `json:"index"`
	State   State  `json:"state"`
}

// EncodeState encodes the state for a Raft snapshot. index is the log index of the last applied command.
func EncodeState(s State, index uint64) ([]byte, error) {
	raw, err := json.Marshal(snapshot{stateVersion, index, s})
	if err != nil {
		return nil, fmt.Errorf("encode Raft state: %w", err)
	}

	return raw, nil
}

// DecodeState decodes the output of EncodeState, and returns the state and its log index.
func DecodeState(raw []byte) (State, uint64, error) {
	var s snapshot
	if err := json.Unmarshal(raw, &s); err != nil {
		return State{}, 0, fmt.Errorf("decode Raft state: %w", err)
	}

	if s.Version != stateVersion {
		return State{}, 0, fmt.Errorf("decode Raft state: format version is %d, but this node supports %d: install the release that wrote it", s.Version, stateVersion)
	}

	return s.State, s.Index, nil
}
