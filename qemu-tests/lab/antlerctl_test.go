package lab

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

func TestDecodeLast(t *testing.T) {
	var result UpgradeResult

	require.NoError(t, decodeLast("{\"node\": \"n1\", \"changed\": true}\n{\n  \"node\": \"n2\"\n}\n", &result))
	require.Equal(t, UpgradeResult{Node: "n2"}, result)

	var plan antlerv1.RestorePlan

	require.NoError(t, decodeLast(`{"served_version": "7"}`, &plan))
	require.EqualValues(t, 7, plan.GetServedVersion())

	require.Error(t, decodeLast("", &result))
	require.Error(t, decodeLast("not JSON", &result))
}

func TestErrorReason(t *testing.T) {
	detailed, err := status.New(codes.FailedPrecondition, "refused").WithDetails(&errdetails.ErrorInfo{Reason: "NOT_SERVED"})
	require.NoError(t, err)

	require.Equal(t, "NOT_SERVED", ErrorReason(fmt.Errorf("resolve: %w", detailed.Err())))
	require.Equal(t, "NOT_HEALTHY", ErrorReason(&cliError{stderr: `{"error": {"reason": "NOT_HEALTHY"}}`}))
	require.Empty(t, ErrorReason(&cliError{stderr: "plain text"}))
	require.Empty(t, ErrorReason(errors.New("no details")))
	require.Empty(t, ErrorReason(nil))
}
