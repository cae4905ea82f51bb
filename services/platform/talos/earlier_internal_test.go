package talos

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANodeIsNotLeftBetweenTwoAntlerds(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	started := false

	require.NoError(t, replace(ctx, func(context.Context) error {
		stop() // Talos tells the service to end in the middle of it

		return nil
	}, func(ctx context.Context) error {
		started = true

		return ctx.Err()
	}))
	require.True(t, started)

	require.ErrorIs(t, replace(ctx, func(context.Context) error {
		t.Error("the one that runs was ended for a service that ends as well")

		return nil
	}, nil), context.Canceled)
}

func TestAnAntlerdThatDoesNotEndHasNoSuccessor(t *testing.T) {
	hangs := errors.New("it hangs in the kernel")

	require.ErrorIs(t, replace(t.Context(), func(context.Context) error { return hangs }, nil), hangs)
}
