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
type patient struct {
	// pid is the probed process. Its response must not be attributed to its successor.
	pid     int
	pending <-chan answer
	cancel  context.CancelFunc
}

type answer struct {
	info Info
	err  error
}

// probe starts a probe of the process, or keeps waiting for the one in flight. Canceling ctx ends the wait but not the
// probe.
func (p *patient) probe(ctx context.Context, prober Prober, pid int) (Info, error) {
	if p.pid != pid {
		p.forget()
		p.pid = pid
	}

	if p.pending == nil {
		p.ask(ctx, prober)
	}

	select {
	case a := <-p.pending:
		p.forget()

		return a.info, a.err
	case <-ctx.Done():
		return Info{}, fmt.Errorf("no response yet: %w", ctx.Err())
	}
}

func (p *patient) ask(ctx context.Context, prober Prober) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), slowPatience)
	pending := make(chan answer, 1)
	p.pending, p.cancel = pending, cancel

	go func() {
		defer close(pending)

		info, err := prober.Probe(ctx)
		pending <- answer{info, err}
	}()
}

// retryingProber retries a probe while the master refuses connections.
type whenListening struct{ Prober }

// connectRetryInterval is the delay between those retries.
const listeningPoll = 20 * time.Millisecond

// Probe implements Prober.
func (w whenListening) Probe(ctx context.Context) (Info, error) {
	ticker := time.NewTicker(listeningPoll)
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
func (p *patient) forget() {
	if p.pending == nil {
		return
	}

	p.cancel()

	for range p.pending {
	}

	p.pending = nil
}
