package metadata

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// slowProber responds only when the test sends a result.
type slowProber struct {
	Prober

	probes  int
	results chan error
}

func (l *slowProber) Probe(ctx context.Context) (Info, error) {
	l.probes++

	select {
	case err := <-l.results:
		return Info{Chunks: 7}, err
	case <-ctx.Done():
		return Info{}, ctx.Err()
	}
}

// canceledContext returns a context that is already canceled.
func canceledContext(t *testing.T) context.Context {
	t.Helper()

	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	return ctx
}

func TestPendingProbeSurvivesTimeouts(t *testing.T) {
	l := &slowProber{results: make(chan error, 1)}

	var p pendingProbe

	for range 3 {
		_, err := p.probe(canceledContext(t), l, 10)
		require.ErrorIs(t, err, context.Canceled)
	}

	l.results <- nil

	info, err := p.probe(t.Context(), l, 10)
	require.NoError(t, err)
	require.EqualValues(t, 7, info.Chunks)
	require.Equal(t, 1, l.probes)

	l.results <- errors.New("connection reset")

	_, err = p.probe(t.Context(), l, 10)
	require.ErrorContains(t, err, "connection reset")
	require.Equal(t, 2, l.probes, "a new probe starts after a result")
}

// The previous master's response would vouch for data that its successor does not have.
func TestPendingProbeDiscardsPreviousProcessResponse(t *testing.T) {
	l := &slowProber{results: make(chan error, 1)}

	var p pendingProbe

	_, err := p.probe(canceledContext(t), l, 10)
	require.Error(t, err)

	l.results <- errors.New("response from process 10")

	// The response has arrived, but has not been read.
	a := <-p.result
	buffered := make(chan probeResult, 1)
	buffered <- a
	close(buffered)
	p.result = buffered

	l.results <- nil

	info, err := p.probe(t.Context(), l, 11)
	require.NoError(t, err)
	require.EqualValues(t, 7, info.Chunks)
	require.Equal(t, 2, l.probes)
}

// refusingProber refuses a number of connections before it responds.
type refusingProber struct {
	Prober

	refusals int
	err      error
}

func (d *refusingProber) Probe(context.Context) (Info, error) {
	if d.refusals > 0 {
		d.refusals--

		return Info{}, fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	}

	return Info{Chunks: 7}, d.err
}

func TestRetryingProberRetriesRefusedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()

		info, err := retryingProber{&refusingProber{refusals: 10}}.Probe(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 7, info.Chunks)
		require.Equal(t, 10*connectRetryInterval, time.Since(start))

		// Any other error is returned without a retry.
		_, err = retryingProber{&refusingProber{refusals: 1, err: errors.New("version unknown")}}.Probe(t.Context())
		require.ErrorContains(t, err, "version unknown")

		_, err = retryingProber{&refusingProber{refusals: 1}}.Probe(canceledContext(t))
		require.ErrorIs(t, err, syscall.ECONNREFUSED)
	})
}
