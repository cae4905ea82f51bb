// Package apierror builds the errors of the API: a gRPC status with a reason code for programs, and a message and a
// hint for the operator.
package apierror

import (
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"antler/api/reasons"
	"antler/services/authority/fsm"
	"antler/services/mfs/files"
	"antler/services/volume"
)

// New returns an API error. The hint is the operator's next step and may be empty.
func New(code codes.Code, reason reasons.Reason, message, hint string, details ...protoadapt.MessageV1) error {
	out := status.New(code, message)

	all := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: string(reason), Domain: reasons.Domain}}
	if hint != "" {
		all = append(all, &errdetails.Help{Links: []*errdetails.Help_Link{{Description: hint}}})
	}

	detailed, err := out.WithDetails(append(all, details...)...)
	if err != nil {
		return out.Err()
	}

	return detailed.Err()
}

// Precondition returns an API error with the code FailedPrecondition.
func Precondition(reason reasons.Reason, message, hint string) error {
	return New(codes.FailedPrecondition, reason, message, hint)
}

// BadField returns an API error for one invalid field of a request.
func BadField(field, description string) error {
	return New(codes.InvalidArgument, reasons.BadField, field+": "+description, "",
		&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: field, Description: description}}})
}

// Wrap converts a service's error to an API error, and returns nil for nil. The message starts with the operation;
// pass "" if err already names it.
func Wrap(err error, operation string) error {
	if err == nil {
		return nil
	}

	// A status with details is already an API error, possibly from another node. Errors from the Raft peer service and
	// from gRPC itself have no details.
	if converted, ok := status.FromError(err); ok && len(converted.Details()) > 0 {
		return converted.Err()
	}

	code, reason := classify(err)

	message := err.Error()
	if operation != "" {
		message = operation + ": " + message
	}

	if code != codes.FailedPrecondition {
		return New(code, reason, message, defaultHint(reason))
	}

	return New(code, reason, message, defaultHint(reason), &errdetails.PreconditionFailure{
		Violations: []*errdetails.PreconditionFailure_Violation{{Type: string(reason), Subject: operation, Description: err.Error()}},
	})
}

func classify(err error) (codes.Code, reasons.Reason) {
	var rejection *fsm.Rejection

	switch {
	case errors.As(err, &rejection):
		return codes.FailedPrecondition, reasons.FromRejection(string(rejection.Code))
	case errors.Is(err, files.ErrNoSource):
		return codes.NotFound, reasons.NoSource
	case errors.Is(err, volume.ErrInvalid):
		return codes.InvalidArgument, reasons.Invalid
	case errors.Is(err, volume.ErrNotFound):
		return codes.NotFound, reasons.VolumeNotFound
	case errors.Is(err, volume.ErrExists):
		return codes.AlreadyExists, reasons.VolumeExists
	case errors.Is(err, volume.ErrPrecondition), errors.Is(err, volume.ErrInUse), errors.Is(err, volume.ErrTooSmall):
		return codes.FailedPrecondition, reasons.VolumeState
	case errors.Is(err, volume.ErrUnavailable):
		return codes.Unavailable, reasons.VolumesUnavailable
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded, reasons.Timeout
	case errors.Is(err, context.Canceled):
		return codes.Canceled, reasons.Canceled
	default:
		return status.Code(err), reasonForCode(status.Code(err))
	}
}

// reasonForCode returns the reason of a plain gRPC error. All other errors have the code Unknown.
func reasonForCode(code codes.Code) reasons.Reason {
	switch code {
	case codes.DeadlineExceeded:
		return reasons.Timeout
	case codes.Canceled:
		return reasons.Canceled
	case codes.Unavailable:
		return reasons.Unavailable
	default:
		return reasons.Failed
	}
}

// defaultHint returns the next step for errors whose message does not name one.
func defaultHint(reason reasons.Reason) string {
	switch reason {
	case reasons.NoSource:
		return "`antlerctl metadata sources` lists the available sources"
	case reasons.VolumeNotFound:
		return "`antlerctl volume list` lists the volumes; with --archived, the deleted ones that can be recovered"
	case reasons.Unavailable:
		return "the operation is safe to retry; `antlerctl status` shows which nodes are reachable"
	case reasons.StaleEpoch:
		return "a new epoch was granted meanwhile: check the active node with `antlerctl status`, and retry if still needed"
	case reasons.VolumesUnavailable:
		return "retry when `antlerctl status` shows an active master"
	case reasons.Timeout:
		return "retry to resume the operation; `antlerctl status` shows whether a master is active"
	default:
		return ""
	}
}
