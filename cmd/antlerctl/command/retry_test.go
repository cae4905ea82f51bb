package command

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestRemovalAcrossFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The last answer repeats forever.
		result := func(answers ...codes.Code) codes.Code {
			calls := 0

			return status.Code((&app{}).removeAcrossFailover(t.Context(), func(context.Context) error {
				calls++

				return status.Error(answers[min(calls, len(answers))-1], "")
			}))
		}

		require.Equal(t, codes.NotFound, result(codes.NotFound))
		require.Equal(t, codes.OK, result(codes.Unavailable, codes.Unavailable, codes.NotFound))
		require.Equal(t, codes.Unavailable, result(codes.Unavailable))
	})
}
