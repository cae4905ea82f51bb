package fsm

import "fmt"

// Code identifies why a command was rejected. Codes are sent between nodes and must not change. Test for one with
// errors.Is(err, fsm.ErrStaleEpoch).
type Code string

// Rejection codes.
const (
	// ErrUnknownCommand means that this node does not support the command's kind or version.
	ErrUnknownCommand Code = "unknown-command"
	// ErrMalformed means that the command cannot be decoded, or has missing or invalid fields.
	ErrMalformed Code = "malformed"
	// ErrNoConsent means that the consent, which must be the first command, is not recorded yet.
	ErrNoConsent Code = "no-consent"
	// ErrAlreadyConsented means that the cluster already has its one consent.
	ErrAlreadyConsented Code = "already-consented"
	// ErrAlreadyFormatted means that the file system already exists.
	ErrAlreadyFormatted Code = "already-formatted"
	// ErrStaleEpoch means that the command was not decided in the current epoch.
	ErrStaleEpoch Code = "stale-epoch"
	// ErrNotHolder means that only the holder of the current epoch may propose the command, or that it needs a holder.
	ErrNotHolder Code = "not-holder"
	// ErrHolder means that the command cannot be applied to the holder.
	ErrHolder Code = "is-holder"
	// ErrNotReplica means that the node holds no replica.
	ErrNotReplica Code = "not-replica"
	// ErrReplica means that the node already holds a replica.
	ErrReplica Code = "is-replica"
	// ErrNotUpToDate means that the replica lacks acknowledged writes.
	ErrNotUpToDate Code = "not-up-to-date"
	// ErrUpToDate means that the replica has every acknowledged write.
	ErrUpToDate Code = "up-to-date"
	// ErrStaleObservation means that a later observation or request is already recorded.
	ErrStaleObservation Code = "stale-observation"
	// ErrOldVersion means that the metadata version is lower than one that was served.
	ErrOldVersion Code = "old-version"
	// ErrForeignMetadata means that the metadata ID differs from the one that was served.
	ErrForeignMetadata Code = "foreign-metadata"
	// ErrHoldTooLong means that the hold is negative or exceeds constants.MaxHold.
	ErrHoldTooLong Code = "hold-too-long"
	// ErrUnsigned means that an operator command lacks its author or its reason.
	ErrUnsigned Code = "nobody-signed"
	// ErrStaleRun means that antlerd on the node has restarted since it proposed the command.
	ErrStaleRun Code = "stale-run"
	// ErrStaleTerm means that the Raft term in which the grant was decided has ended.
	ErrStaleTerm Code = "stale-term"
	// ErrLeaseRunning means that the holder's lease may still be valid. Only the leader knows that, so the leader
	// checks it, not the state machine.
	ErrLeaseRunning Code = "lease-running"
	// ErrDead means that the node's current boot is recorded as dead.
	ErrDead Code = "dead"
	// ErrCannotReplace means that the voter's store cannot be replaced, or not yet.
	ErrCannotReplace Code = "cannot-replace"
	// ErrCannotChangeVoters means that the configured voters cannot be applied, or not yet.
	ErrCannotChangeVoters Code = "cannot-change-voters"
	// ErrCannotSetProfile means that the timing profile is unknown, or that the cluster cannot use it.
	ErrCannotSetProfile Code = "cannot-set-profile"
	// ErrNoLeader means that the quorum has no leader to carry out an operator's request.
	ErrNoLeader Code = "no-leader"
)

// Error implements error.
func (c Code) Error() string { return string(c) }

// Rejection is a definite failure: the command was not applied and never will be. After any other error the outcome of
// a proposal is unknown.
type Rejection struct {
	Code   Code
	Detail string
}

// Error implements error.
func (r *Rejection) Error() string { return fmt.Sprintf("%s (%s)", r.Detail, r.Code) }

// Unwrap returns the code, for errors.Is.
func (r *Rejection) Unwrap() error { return r.Code }

// Reject returns a *Rejection with the code and a formatted detail.
func Reject(code Code, format string, args ...any) error {
	return &Rejection{Code: code, Detail: fmt.Sprintf(format, args...)}
}
