// Package reasons defines the reason codes of status problems and errors. Programs may match on a reason; the
// messages that accompany it are for operators and can change between releases.
//
// A status problem has its reason in Problem.reason. An API error has it in a google.rpc.ErrorInfo detail. For a gRPC
// error without that detail, antlerctl reports the name of the gRPC code in upper case, such as "DEADLINEEXCEEDED".
package reasons

import "strings"

// Domain is the domain of the ErrorInfo detail in API errors.
const Domain = "antler"

// Reason identifies a problem or the cause of an error. A released reason is never renamed or removed.
type Reason string

// Scope is the set of places where a reason can appear.
type Scope uint8

// The places where a reason can appear.
const (
	// InStatus marks the reason of a problem in the cluster status.
	InStatus Scope = 1 << iota
	// InAPIError marks the reason of an error that antlerd returns.
	InAPIError
	// InCLIError marks the reason of an error that only antlerctl or the Go client produces.
	InCLIError
)

// Has reports whether s includes scope.
func (s Scope) Has(scope Scope) bool { return s&scope == scope }

// Info describes a reason.
type Info struct {
	Reason Reason
	Scope  Scope
	// Description states in one line when the reason is reported.
	Description string
}

// FromRejection returns the reason under which the API reports a Raft rejection code: "stale-epoch" becomes
// StaleEpoch. A code from a newer node yields a reason that All does not list.
func FromRejection(code string) Reason {
	return Reason(strings.ToUpper(strings.ReplaceAll(code, "-", "_")))
}
