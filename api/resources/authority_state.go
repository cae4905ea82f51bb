package resources

import "time"

// AuthorityPhase is the bootstrap phase of the cluster.
type AuthorityPhase string

const (
	// AuthorityPhaseNone means that no consent is recorded yet, so no replica device may be written.
	AuthorityPhaseNone AuthorityPhase = ""
	// AuthorityPhaseForming means that the consent is recorded, so the replicas and the file system may be created.
	AuthorityPhaseForming AuthorityPhase = "forming"
	// AuthorityPhaseFormed means that the file system and the metadata exist. Nothing is formatted again.
	AuthorityPhaseFormed AuthorityPhase = "formed"
)

// GiveUp records why a holder stepped down. Its YAML keys derive from the Go field names, which must not change.
type GiveUp struct {
	// Epoch is the epoch that the node released.
	Epoch uint64 `json:"epoch"`
	// Failed is true if the node stepped down because of a failure.
	Failed bool `json:"failed,omitempty"`
	// Reason describes why the node stepped down.
	Reason string `json:"reason,omitempty"`
	// Streak counts the node's consecutive failures since it last served. It sets the backoff before the next grant to
	// this node.
	Streak int `json:"streak,omitempty"`
}

// Audit records an operator's command. Its YAML keys derive from the Go field names, which must not change.
type Audit struct {
	// Kind is the command: `force-grant`, `restore`, `accept-version`, `discard`, `move-replica`, `replace-store` or
	// `set-profile`.
	Kind CommandKind `json:"kind"`
	// Node is the node that the command applies to, if any.
	Node string `json:"node,omitempty"`
	// Epoch is the epoch in which the command was given. It is 0 for `replace-store` and `set-profile`.
	Epoch uint64 `json:"epoch"`
	// Who is the operator's name.
	Who string `json:"who"`
	// Why is the operator's justification.
	Why string `json:"why"`
	// At is the time of the command, in seconds since 1970 (Unix time).
	At int64 `json:"at"`
}

// Guard is a node's guarantee to self-fence (reset) when it loses contact with the quorum.
type Guard struct {
	// Boot is the ID of the node's boot to which the guarantee applies.
	Boot string `json:"boot" yaml:"boot"`
	// TTLMS is how long the node may be without the quorum before it self-fences, in milliseconds. 0 means no
	// guarantee.
	TTLMS int64 `json:"ttlMS" yaml:"ttlMS"`
	// Dead is true if the node has been unreachable for so long that it must have reset or lost power. It is cleared
	// when the node reports a new boot.
	Dead bool `json:"dead,omitempty" yaml:"dead,omitempty"`
}

// TTL returns TTLMS as a duration.
func (g Guard) TTL() time.Duration { return time.Duration(g.TTLMS) * time.Millisecond }

// CommandKind is the kind of an audited Raft command.
type CommandKind string

// CommandForceGrant is the kind of a forced failover.
const CommandForceGrant CommandKind = "force-grant"

// CommandRestore is the kind of a metadata restore.
const CommandRestore CommandKind = "restore"
