package client

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

func notHealthy(cause string) error {
	st, _ := status.New(codes.FailedPrecondition, cause).WithDetails(&errdetails.ErrorInfo{Reason: "NOT_HEALTHY", Domain: "antler"})

	return st.Err()
}

func TestHasReason(t *testing.T) {
	require.True(t, HasReason(notHealthy("n3 is down"), "NOT_HEALTHY"))
	require.True(t, HasReason(fmt.Errorf("n1: %w", notHealthy("n3 is down")), "NOT_HEALTHY"))
	require.False(t, HasReason(notHealthy("n3 is down"), "OTHER"))
	require.False(t, HasReason(nil, "NOT_HEALTHY"))
}

func TestDecodeError(t *testing.T) {
	detailed, err := status.New(codes.DeadlineExceeded, "size_bytes: too small").WithDetails(
		&errdetails.ErrorInfo{Reason: "BAD_FIELD", Domain: "antler"},
		&errdetails.Help{Links: []*errdetails.Help_Link{{Description: "use 1 MiB"}}},
		&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: "size_bytes", Description: "too small"}}})
	require.NoError(t, err)

	for name, test := range map[string]struct {
		err  error
		want ErrorDetails
	}{
		"nil":   {nil, ErrorDetails{Code: codes.OK, Reason: "OK"}},
		"plain": {errors.New("disk full"), ErrorDetails{Code: codes.Unknown, Reason: "FAILED", Message: "disk full"}},
		"context deadline": {
			fmt.Errorf("wait: %w", context.DeadlineExceeded),
			ErrorDetails{Code: codes.DeadlineExceeded, Reason: "DEADLINEEXCEEDED", Message: "wait: context deadline exceeded"},
		},
		"wrapped with details": {
			fmt.Errorf("n2: %w", detailed.Err()),
			ErrorDetails{
				Code: codes.DeadlineExceeded, Reason: "BAD_FIELD", Message: "n2: size_bytes: too small",
				Hints: []string{"use 1 MiB"}, Fields: []FieldViolation{{"size_bytes", "too small"}},
			},
		},
		"call timeout": {
			status.Error(codes.DeadlineExceeded, "context deadline exceeded"),
			ErrorDetails{Code: codes.DeadlineExceeded, Reason: "DEADLINEEXCEEDED", Message: "request timed out", TimedOut: true},
		},
		"connection lost": {
			status.Error(codes.Unavailable, `connection error: desc = "transport: EOF"`),
			ErrorDetails{Code: codes.Unavailable, Reason: "UNAVAILABLE", Message: "lost the connection to the node: EOF: retry the request"},
		},
		"unimplemented": {
			status.Error(codes.Unimplemented, "unknown method"),
			ErrorDetails{Code: codes.Unimplemented, Reason: "UNIMPLEMENTED", Message: "the node does not support this request: unknown method"},
		},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, test.want, DecodeError(test.err)) })
	}
}

func TestSameProblem(t *testing.T) {
	syncing := &antlerv1.Problem{Reason: "REPLICA_SYNCING", Node: "n2", Summary: "1 %"}

	require.True(t, SameProblem(syncing, &antlerv1.Problem{Reason: "REPLICA_SYNCING", Node: "n2", Summary: "2 %"}))
	require.False(t, SameProblem(syncing, &antlerv1.Problem{Reason: "REPLICA_SYNCING", Node: "n1", Summary: "1 %"}))
	require.False(t, SameProblem(syncing, &antlerv1.Problem{Node: "n2", Summary: "1 %"}))
	require.True(t, SameProblem(&antlerv1.Problem{Summary: "a"}, &antlerv1.Problem{Summary: "a"}))
	require.False(t, SameProblem(&antlerv1.Problem{Summary: "a"}, &antlerv1.Problem{Summary: "b"}))
}
