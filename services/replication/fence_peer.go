package replication

import (
	"context"
	"errors"
	"fmt"
	"time"

	"antler/api/resources"
	"antler/services/host/wait"
	"antler/services/replication/drbd"
)

// Fencer makes the quorum record that a replica is outdated.
type Fencer interface {
	// Outdate returns nil only once the quorum has committed that peer must not become active. It waits for a quorum
	// if necessary, until ctx is done.
	Outdate(ctx context.Context, peer string) error
}

// fencePeer makes the quorum outdate the peer, and resumes I/O if it is suspended. It covers the cases in which no
// handler is asking the quorum: I/O is suspended, whether or not the handler is still to run, or the peer is connected
// but does not receive writes.
func (e executor) fencePeer(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State) error {
	outdate := func(ctx context.Context) error {
		err := e.fencer.Outdate(ctx, spec.Peer)
		if err != nil {
			return fmt.Errorf("outdate %s: %w: I/O stays suspended", spec.Peer, err)
		}

		return nil
	}

	switch {
	case e.drbd.IsDRBD9():
		return e.fencePeer9(ctx, outdate, latest)
	case unmirrored(&spec, latest()):
		return outdate(ctx)
	}

	err := e.drbd.ReclaimDeferredResume(ctx, e.helperRunning)
	if err != nil {
		return err
	}

	deferred, err := e.drbd.FencePeerAndResume(ctx, outdate)

	switch {
	// DRBD has resumed I/O itself.
	case errors.Is(err, drbd.ErrPeerReconnected):
		return nil
	case err == nil && deferred:
		return errors.New("I/O stays suspended until DRBD's fence-peer handler has its answer: a command hangs in the kernel")
	}

	return err
}

// fencePeer9 is fencePeer for DRBD 9.
func (e executor) fencePeer9(ctx context.Context, outdate func(context.Context) error, latest func() drbd.State) error {
	before, token := latest(), e.drbd.FenceToken()

	err := outdate(ctx)
	if err != nil {
		return err
	}

	// If the peer has reconnected meanwhile, DRBD has resumed I/O itself. If the peer was then lost again, the
	// quorum's record may have been reverted, so the next stepFencePeer must ask again.
	if k := latest(); k.Suspended == "" || k.Connects != before.Connects {
		return nil
	}

	return e.drbd.AllowAlone(ctx, token)
}

// helperPoll is the interval at which awaitHelpers checks for helper threads.
const helperPoll = 20 * time.Millisecond

// awaitHelpers waits until the kernel no longer waits for the fence-peer handler (see drbd.HelperThreads). The caller
// must ensure that the handler gets an answer.
func (e executor) awaitHelpers(ctx context.Context) error {
	for {
		running, err := e.helperRunning()
		if err != nil {
			return err
		}

		if !running {
			return nil
		}

		if wait.Sleep(ctx, helperPoll) != nil {
			return errors.New("DRBD is still waiting for its fence-peer handler: the resource cannot be taken down until the handler has an answer")
		}
	}
}
