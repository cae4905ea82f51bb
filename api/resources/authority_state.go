package resources

import "time"

// AuthorityPhase of the cluster's life.
type AuthorityPhase string

const (
	// AuthorityPhaseNone means no consent yet; every replica device must be left alone.
	AuthorityPhaseNone AuthorityPhase = ""
	// AuthorityPhaseForming means that consent is recorded; replicas and file system may be made.
	AuthorityPhaseForming AuthorityPhase = "forming"
	// AuthorityPhaseFormed means that file system and metadata exist; nothing is formatted again.
	AuthorityPhaseFormed AuthorityPhase = "formed"
)

// GiveUp is why a node released an epoch.
type GiveUp struct {
	Epoch  uint64 `json:"epoch"`
	Failed bool   `json:"failed,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Streak is how many times in a row it failed without serving in between.
	Streak int `json:"streak,omitempty"`
}

// Audit is a command that a person signed.
type Audit struct {
	Kind  CommandKind `json:"kind"`
	Node  string      `json:"node,omitempty"`
	Epoch uint64      `json:"epoch"`
	Who   string      `json:"who"`
	Why   string      `json:"why"`
	At    int64       `json:"at"`
}

// Guard is a node's word that it resets itself when it hears nothing of the
// quorum.
type Guard struct {
	// Boot of the node for which it is given.
	Boot string `json:"boot" yaml:"boot"`
	// TTLMS is after how long without an answer the node is reset, in ms; 0 is no
	// such word.
	TTLMS int64 `json:"ttlMS" yaml:"ttlMS"`
	// Dead: the node was not heard of for so long that it surely was reset, or is
	// without power. It ends when another boot of it is heard of.
	Dead bool `json:"dead,omitempty" yaml:"dead,omitempty"`
}

// TTL is TTLMS as a duration.
func (g Guard) TTL() time.Duration { return time.Duration(g.TTLMS) * time.Millisecond }

// CommandKind is what a command asks for.
type CommandKind string

const CommandForceGrant CommandKind = "force-grant"

const CommandRestore CommandKind = "restore"
