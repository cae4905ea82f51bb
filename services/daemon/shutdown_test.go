package daemon

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWaitWithGraceTimesOut(t *testing.T) {
	failed := errors.New("the port is taken")
	ctx, stop := context.WithCancel(t.Context())
	soon := func() time.Duration { return time.Millisecond }
	hangs := func() error { select {} }

	require.ErrorIs(t, waitWithGrace(ctx, soon, func() error { return failed }), failed, "while antlerd runs")

	stop()
	require.ErrorContains(t, waitWithGrace(ctx, soon, hangs), "timed out")

	require.ErrorIs(t, waitWithGrace(ctx, func() time.Duration { return 0 }, func() error {
		time.Sleep(10 * time.Millisecond)

		return failed
	}), failed, "without a limit")
}
