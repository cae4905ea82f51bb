package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// Reason codes that this package produces or acts on. antlerd returns many more.
const (
	// ReasonFailed is the reason of an error that has no more specific one.
	ReasonFailed = "FAILED"
	// ReasonUnreachable is the reason of an [UnreachableError].
	ReasonUnreachable = "NO_NODE_ANSWERS"
	// ReasonNotHealthy means that a node refused to restart because the cluster cannot tolerate its absence.
	ReasonNotHealthy = "NOT_HEALTHY"
)

// UnreachableError reports that no endpoint responded.
type UnreachableError struct {
	// Cluster is the cluster name from the client configuration.
	Cluster string
	// Attempts lists the endpoints that were tried, in order.
	Attempts []Attempt
	// TimedOut is true if the context's deadline expired. Some endpoints may not have been tried.
	TimedOut bool
}

// Attempt is a failed attempt to connect to an endpoint.
type Attempt struct {
	Endpoint config.Endpoint
	Err      error
}

// Error returns a message with one line per attempt.
func (e *UnreachableError) Error() string {
	var attempts strings.Builder

	for _, attempt := range e.Attempts {
		fmt.Fprintf(&attempts, "\n  %s at %s: %v", attempt.Endpoint.Node, attempt.Endpoint.Address, attempt.Err)
	}

	if e.TimedOut {
		return fmt.Sprintf("timed out connecting to cluster %s:%s", e.Cluster, &attempts)
	}

	return fmt.Sprintf("cannot connect to cluster %s:%s\nCheck that the nodes are powered on and reachable from this machine", e.Cluster, &attempts)
}

// UnknownNodeError reports that the client configuration has no endpoint for a node.
type UnknownNodeError struct {
	Node string
	// Known lists the nodes that have an endpoint.
	Known []string
}

// Error implements error.
func (e *UnknownNodeError) Error() string {
	return fmt.Sprintf("unknown node %q: use one of %s", e.Node, strings.Join(e.Known, ", "))
}

// ErrorDetails is a decoded error. Programs should match Code and Reason: the texts may change between releases.
type ErrorDetails struct {
	// Code is the gRPC status code, or Unknown if the error has none.
	Code codes.Code
	// Reason refines Code, for example "VOLUME_NOT_FOUND". If a status has no reason, it is the name of Code in upper
	// case. It is never empty.
	Reason string
	// Message describes the error, without gRPC's "rpc error: code = ..." prefix.
	Message string
	// Hints are suggested next steps.
	Hints []string
	// Fields lists the invalid fields of the request.
	Fields []FieldViolation
	// TimedOut is true if the deadline of a call or of Connect expired without a response from antlerd.
	TimedOut bool
}

// FieldViolation describes an invalid field of a request.
type FieldViolation struct {
	// Field is the name of the protobuf field.
	Field       string
	Description string
}

// DecodeError decodes an error from this package or from an API call. The error may be wrapped; Message keeps the
// text that wrapping added. A nil error has the code OK.
func DecodeError(err error) ErrorDetails {
	if err == nil {
		return ErrorDetails{Code: codes.OK, Reason: defaultReason(codes.OK)}
	}

	var (
		unreachable *UnreachableError
		rpcErr      interface{ GRPCStatus() *status.Status }
	)

	details := ErrorDetails{Code: codes.Unknown, Reason: ReasonFailed, Message: err.Error()}

	switch {
	case errors.As(err, &unreachable):
		details.Code, details.Reason, details.TimedOut = codes.Unavailable, ReasonUnreachable, unreachable.TimedOut
		if unreachable.TimedOut {
			details.Code = codes.DeadlineExceeded
		}
	case errors.As(err, &rpcErr) && rpcErr.GRPCStatus() != nil:
		st := rpcErr.GRPCStatus()
		details = decodeStatus(st)
		details.Message = strings.Replace(err.Error(), st.String(), details.Message, 1)
	case errors.Is(err, context.DeadlineExceeded):
		details.Code, details.Reason = codes.DeadlineExceeded, defaultReason(codes.DeadlineExceeded)
	}

	return details
}

func defaultReason(code codes.Code) string { return strings.ToUpper(code.String()) }

func decodeStatus(st *status.Status) ErrorDetails {
	details := ErrorDetails{Code: st.Code(), Reason: defaultReason(st.Code()), Message: st.Message()}

	// antlerd attaches details to its errors. A status without any comes from gRPC, whose messages need explaining.
	switch {
	case len(st.Details()) > 0:
	case st.Code() == codes.DeadlineExceeded:
		details.Message, details.TimedOut = "request timed out", true
	case st.Code() == codes.Unavailable:
		details.Message = "lost the connection to the node: " + transportCause(st.Message()) + ": retry the request"
	case st.Code() == codes.Unimplemented:
		details.Message = "the node does not support this request: " + st.Message()
	}

	for _, detail := range st.Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			details.Reason = detail.GetReason()
		case *errdetails.Help:
			for _, link := range detail.GetLinks() {
				details.Hints = append(details.Hints, link.GetDescription())
			}
		case *errdetails.BadRequest:
			for _, violation := range detail.GetFieldViolations() {
				details.Fields = append(details.Fields, FieldViolation{violation.GetField(), violation.GetDescription()})
			}
		}
	}

	return details
}

// transportCause returns the innermost of the descriptions that gRPC nests in a transport error.
func transportCause(message string) string {
	const prefix = `desc = "`
	if i := strings.LastIndex(message, prefix); i >= 0 {
		message = strings.TrimSuffix(message[i+len(prefix):], `"`)
	}

	return strings.TrimPrefix(message, "transport: ")
}

// HasReason reports whether a node returned err with the given reason code.
func HasReason(err error, reason string) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, ok := detail.(*errdetails.ErrorInfo)

		return ok && info.GetReason() == reason
	})
}

// SameProblem reports whether a and b, taken from two status responses, describe the same problem. It compares reason,
// node and subject, because a summary contains numbers that change. Older nodes send no reason; their problems are
// compared by summary.
func SameProblem(a, b *antlerv1.Problem) bool {
	if a.GetReason() == "" && b.GetReason() == "" {
		return a.GetSummary() == b.GetSummary()
	}

	return a.GetReason() == b.GetReason() && a.GetNode() == b.GetNode() && a.GetSubject() == b.GetSubject()
}
