package talos

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplaceCompletesOnceStarted(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	started := false

	require.NoError(t, replace(ctx, func(context.Context) error {
		stop() // Talos stops the service during the replacement

		return nil
	}, func(ctx context.Context) error {
		started = true

		return ctx.Err()
	}))
	require.True(t, started)

	require.ErrorIs(t, replace(ctx, func(context.Context) error {
		t.Error("antlerd was stopped although the service was already stopping")

		return nil
	}, nil), context.Canceled)
}

func TestReplaceDoesNotStartIfStopFails(t *testing.T) {
	hangs := errors.New("stuck in the kernel")

	require.ErrorIs(t, replace(t.Context(), func(context.Context) error { return hangs }, nil), hangs)
}
