package apierror

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/api/reasons"
	"antler/services/authority/fsm"
)

// decode returns the reason and the hint of an API error.
func decode(err error) (reason reasons.Reason, hint string) {
	for _, detail := range status.Convert(err).Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			reason = reasons.Reason(detail.GetReason())
		case *errdetails.Help:
			hint = detail.GetLinks()[0].GetDescription()
		}
	}

	return reason, hint
}

func TestWrapAddsReasonAndHint(t *testing.T) {
	fromLeader := func(code codes.Code) error {
		return fmt.Errorf("call leader n3: %w", status.Error(code, "shutting down"))
	}
	fromPeer := fmt.Errorf("n2: %w", New(codes.NotFound, reasons.VolumeNotFound, "no volume", "list the volumes"))

	for name, tc := range map[string]struct {
		err     error
		code    codes.Code
		reason  reasons.Reason
		hasHint bool
	}{
		"leader unavailable":  {fromLeader(codes.Unavailable), codes.Unavailable, "UNAVAILABLE", true},
		"leader timeout":      {fromLeader(codes.DeadlineExceeded), codes.DeadlineExceeded, "TIMEOUT", true},
		"Raft rejection":      {&fsm.Rejection{Code: fsm.ErrStaleEpoch, Detail: "it is epoch 6"}, codes.FailedPrecondition, "STALE_EPOCH", true},
		"API error of a peer": {fromPeer, codes.NotFound, "VOLUME_NOT_FOUND", true},
		"any other error":     {errors.New("no space left on device"), codes.Unknown, "FAILED", false},
	} {
		t.Run(name, func(t *testing.T) {
			err := Wrap(tc.err, "replace n2")
			reason, hint := decode(err)

			require.Equal(t, tc.code, status.Code(err))
			require.Equal(t, tc.reason, reason)
			require.Equal(t, tc.hasHint, hint != "")
		})
	}
}

// The codes are read from the source, because constants cannot be enumerated at run time.
func TestEveryRejectionCodeIsRegistered(t *testing.T) {
	source, err := os.ReadFile("../../authority/fsm/rejection.go")
	require.NoError(t, err)

	matches := regexp.MustCompile(`Code += "([^"]+)"`).FindAllSubmatch(source, -1)
	require.GreaterOrEqual(t, len(matches), 24, "the release has 24 codes")

	for _, match := range matches {
		reason, _ := decode(Wrap(&fsm.Rejection{Code: fsm.Code(match[1])}, ""))
		registered := func(info reasons.Info) bool { return info.Reason == reason && info.Scope.Has(reasons.InAPIError) }

		require.True(t, slices.ContainsFunc(reasons.All(), registered), "add %s to package reasons as an API error", reason)
	}
}
