package server

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/authority/fsm"
)

// Whatever went wrong, a program gets a reason, and a person what to do next where that isn't plain.
func TestEveryErrorIsExplained(t *testing.T) {
	from := func(code codes.Code) error {
		return fmt.Errorf("ask the leader n3: %w", status.Error(code, "antlerd stops"))
	}

	for name, tc := range map[string]struct {
		err     error
		code    codes.Code
		reason  string
		advised bool
	}{
		"a member of the quorum that stops": {from(codes.Unavailable), codes.Unavailable, "UNAVAILABLE", true},
		"one that doesn't answer":           {from(codes.DeadlineExceeded), codes.DeadlineExceeded, "TIMEOUT", true},
		"the quorum's refusal":              {&fsm.Rejection{Code: fsm.ErrStaleEpoch, Detail: "it is epoch 6"}, codes.FailedPrecondition, "STALE_EPOCH", true},
		"explained by another node":         {fmt.Errorf("n2: %w", problem(codes.NotFound, "VOLUME_NOT_FOUND", "no volume", "look")), codes.NotFound, "VOLUME_NOT_FOUND", true},
		"anything else":                     {errors.New("no space left on device"), codes.Unknown, "FAILED", false},
	} {
		t.Run(name, func(t *testing.T) {
			err := explained(tc.err, "replace n2")
			require.Equal(t, tc.code, status.Code(err))
			require.Equal(t, tc.reason, reasonOf(t, err))
			require.Equal(t, tc.advised, hintOf(t, err) != "")
		})
	}
}
