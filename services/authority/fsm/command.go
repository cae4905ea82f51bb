package fsm

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
)

// CommandVersion is the version of the commands' semantics. Every node rejects a command of another version. A change
// of semantics needs a new version, which may be proposed only after every voter supports it.
const CommandVersion = 1

// maxCommandSize is the size limit of a command, in bytes. Valid commands are far smaller; the limit keeps garbage out
// of the log.
const maxCommandSize = 64 << 10

// Kind is the type of a command.
type Kind string

// Command kinds, by the party that proposes them:
//
//   - The leader: Consent, Grant, ClearTarget, Guard, Dead, SetReplicas, SettleProfile.
//   - The holder, about itself and its peer: Formatted, Release, Hold, Outdate, MarkUpToDate, RecordVersion.
//   - The operator: SetTarget, ForceGrant, AcceptVersion, Restore, ReplaceStore, Discard, MoveReplica, SetProfile.
const (
	KindConsent       Kind = "consent"
	KindFormatted     Kind = "formatted"
	KindGrant         Kind = "grant"
	KindRelease       Kind = "release"
	KindHold          Kind = "hold"
	KindOutdate       Kind = "outdate"
	KindMarkUpToDate  Kind = "mark-up-to-date"
	KindSetTarget     Kind = "set-target"
	KindClearTarget   Kind = "clear-target"
	KindRecordVersion Kind = "record-version"
	KindAcceptVersion Kind = "accept-version"
	KindForceGrant    Kind = "force-grant"
	KindRestore       Kind = "restore"
	KindReplaceStore  Kind = "replace-store"
	KindDiscard       Kind = "discard"
	KindMoveReplica   Kind = "move-replica"
	KindGuard         Kind = "guard"
	KindDead          Kind = "dead"
	KindSetReplicas   Kind = "set-replicas"
	KindSetProfile    Kind = "set-profile"
	KindSettleProfile Kind = "settle-profile"
)

// Command is an entry of the Raft log. apply.go, guard.go and profile.go show which fields each kind uses.
type Command struct {
	Version int    `json:"v"`
	Kind    Kind   `json:"kind"`
	Epoch   uint64 `json:"epoch,omitempty"`
	// Term is the Raft term in which a grant was decided. The decision is invalid in any other term.
	Term uint64 `json:"term,omitempty"`
	// Node is the proposer, or the node that the command grants to or refers to.
	Node string `json:"node,omitempty"`
	// Run identifies the run of antlerd on Node that proposes the command, and Seq orders that run's commands. See
	// lease.Sequence.
	Run uint64 `json:"run,omitempty"`
	Seq uint64 `json:"seq,omitempty"`

	ConsentID string   `json:"consentID,omitempty"`
	ClusterID string   `json:"clusterID,omitempty"`
	Replicas  []string `json:"replicas,omitempty"`

	Peer string `json:"peer,omitempty"`

	Failed bool   `json:"failed,omitempty"`
	Reason string `json:"reason,omitempty"`
	HoldMS int64  `json:"holdMS,omitempty"`

	// Boot is the boot ID of Node that a guard applies to. TTLMS is the guard's TTL in milliseconds.
	Boot  string `json:"boot,omitempty"`
	TTLMS int64  `json:"ttlMS,omitempty"`

	// Profile is the name of a timing profile. Change is the random ID that the leader gives to a change of profile.
	Profile string `json:"profile,omitempty"`
	Change  string `json:"change,omitempty"`

	MetaVersion uint64 `json:"metaVersion,omitempty"`
	MetadataID  uint64 `json:"metadataID,omitempty"`

	// Who, Why and At (Unix seconds) are the author, reason and time of an operator command.
	Who string `json:"who,omitempty"`
	Why string `json:"why,omitempty"`
	At  int64  `json:"at,omitempty"`
}

// Encode encodes the command for the Raft log: a checksum, a space and JSON.
func (c Command) Encode() ([]byte, error) {
	c.Version = CommandVersion

	text, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode command %s: %w", c.Kind, err)
	}

	if len(text) > maxCommandSize {
		return nil, Reject(ErrMalformed, "encode command %s: size of %d bytes exceeds the limit of %d", c.Kind, len(text), maxCommandSize)
	}

	return fmt.Appendf(nil, "%08x %s", checksum(text), text), nil
}

// checksumSize is the length of the hexadecimal checksum and the following space.
const checksumSize = 9

// checksum lets a voter detect a command that was corrupted on disk before it joins Raft (consensus.OpenStore). bbolt
// does not detect that.
func checksum(text []byte) uint32 {
	return crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli))
}

// DecodeCommand decodes the output of Encode. Its error is a Rejection.
func DecodeCommand(raw []byte) (Command, error) {
	if len(raw) < checksumSize || len(raw) > maxCommandSize+checksumSize {
		return Command{}, Reject(ErrMalformed, "decode command: %d bytes, want %d to %d", len(raw), checksumSize, maxCommandSize)
	}

	text := raw[checksumSize:]
	if string(raw[:checksumSize]) != fmt.Sprintf("%08x ", checksum(text)) {
		return Command{}, Reject(ErrMalformed, "decode command: checksum mismatch")
	}

	var c Command
	if err := json.Unmarshal(text, &c); err != nil {
		return Command{}, Reject(ErrMalformed, "decode command: %v", err)
	}

	if c.Version != CommandVersion {
		return Command{}, Reject(ErrUnknownCommand, "decode command %q: version is %d, but this node supports %d: upgrade this node", c.Kind, c.Version, CommandVersion)
	}

	return c, nil
}
