package metadata

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// pendingProbe keeps a probe in flight across timeouts. A new probe would queue behind all client requests received in
// the meantime, so a master with a slow disk would never be seen to respond.
type pendingProbe struct {
	// pid is the probed process. Its response must not be attributed to its successor.
	pid    int
	result <-chan probeResult
	cancel context.CancelFunc
}

type probeResult struct {
	info Info
	err  error
}

// probe starts a probe of the process, or keeps waiting for the one in flight. Canceling ctx ends the wait but not the
// probe.
func (p *pendingProbe) probe(ctx context.Context, prober Prober, pid int) (Info, error) {
	if p.pid != pid {
		p.discard()
		p.pid = pid
	}

	if p.result == nil {
		p.start(ctx, prober)
	}

	select {
	case result := <-p.result:
		p.discard()

		return result.info, result.err
	case <-ctx.Done():
		return Info{}, fmt.Errorf("no response yet: %w", ctx.Err())
	}
}

func (p *pendingProbe) start(ctx context.Context, prober Prober) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), slowMasterTimeout)
	pending := make(chan probeResult, 1)
	p.result, p.cancel = pending, cancel

	go func() {
		defer close(pending)

		info, err := prober.Probe(ctx)
		pending <- probeResult{info, err}
	}()
}

// retryingProber retries a probe while the master refuses connections.
type retryingProber struct{ Prober }

// connectRetryInterval is the delay between those retries.
const connectRetryInterval = 20 * time.Millisecond

// Probe implements Prober.
func (w retryingProber) Probe(ctx context.Context) (Info, error) {
	ticker := time.NewTicker(connectRetryInterval)
	defer ticker.Stop()

	for {
		info, err := w.Prober.Probe(ctx)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return info, err
		}

		select {
		case <-ctx.Done():
			return Info{}, err
		case <-ticker.C:
		}
	}
}

// discard cancels the probe in flight. Once it returns, the prober is no longer in use.
func (p *pendingProbe) discard() {
	if p.result == nil {
		return
	}

	p.cancel()

	for range p.result {
	}

	p.result = nil
}
