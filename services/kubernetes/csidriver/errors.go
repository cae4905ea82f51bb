package csidriver

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

// toStatus converts an error of package volume to a gRPC status with the code that CSI requires.
func toStatus(err error) error {
	if err == nil {
		return nil
	}

	if st, ok := status.FromError(err); ok {
		return st.Err()
	}

	for _, mapping := range []struct {
		kind error
		code codes.Code
	}{
		{volume.ErrInvalid, codes.InvalidArgument},
		{volume.ErrNotFound, codes.NotFound},
		{volume.ErrExists, codes.AlreadyExists},
		{volume.ErrPrecondition, codes.FailedPrecondition},
		{volume.ErrInUse, codes.FailedPrecondition},
		{volume.ErrTooSmall, codes.OutOfRange},
		{volume.ErrUnavailable, codes.Unavailable},
		{context.DeadlineExceeded, codes.DeadlineExceeded},
		{context.Canceled, codes.Canceled},
	} {
		if errors.Is(err, mapping.kind) {
			return status.Error(mapping.code, err.Error())
		}
	}

	return status.Error(codes.Internal, err.Error())
}

// ignoreNotFound returns nil for a NotFound error, which makes deletion idempotent.
func ignoreNotFound(err error) error {
	if status.Code(err) == codes.NotFound {
		return nil
	}

	return err
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

// parseHandleField parses the handle in a required request field. A malformed handle cannot identify an existing
// object, so the error is NotFound.
func parseHandleField(field, text string) (Handle, error) {
	if text == "" {
		return Handle{}, invalid("%s is required", field)
	}

	h, err := ParseHandle(text)
	if err != nil {
		return Handle{}, status.Errorf(codes.NotFound, "%s: %v", field, err)
	}

	return h, nil
}
