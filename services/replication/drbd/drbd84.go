package drbd

import (
	"context"
	"fmt"
	"time"

	"antler/api/resources"
)

// stateQueryTimeout is how long FencePeerAndResume waits for the kernel to report its state. The query never returns
// while another command hangs. A query that is only slow must not pass for that, because the handler's exit code is
// unsafe: it takes 0.2 s on an emulated CPU, and over 2 s on a saturated one.
const stateQueryTimeout = 10 * time.Second

// FencePeerAndResume calls outdate, which must make the quorum record that the peer is outdated. If DRBD 8.4 has
// suspended I/O for the lost peer, it disconnects the peer first and runs resume-io afterwards. If it returns no
// error, the fence-peer handler may report success.
//
// The handler's exit code would resume I/O too, but that kernel path (w_after_conn_state_ch in drbd_state.c) starts a
// new data generation unsafely:
//
//   - It waits for the disk where it must not sleep, which can crash a preemptible kernel.
//   - It treats a peer that reconnects meanwhile as in sync, and skips the resync.
//   - A concurrent resume starts a second generation. DRBD then no longer knows that the peer has the generation
//     before both, and reports a split brain although the peer has written nothing.
//
// Calls are therefore serialized, run with the peer disconnected, and leave nothing for the exit code to do. The
// replica controller reconnects the peer later (stepConnect).
//
// deferred is true if the handler's exit code has to resume I/O after all: an online verify that has just started
// blocks on the suspended I/O, and blocks every other command.
func (d Driver) FencePeerAndResume(ctx context.Context, outdate func(context.Context) error) (deferred bool, err error) {
	err = d.Module.resumeLock.Acquire(ctx, 1)
	if err != nil {
		return false, err
	}
	defer d.Module.resumeLock.Release(1)

	queryCtx, cancel := context.WithTimeout(ctx, stateQueryTimeout)
	defer cancel()

	deferred = d.Module.resumeDeferred || d.Module.drainLock.Acquire(queryCtx, 1) != nil
	suspended := false

	if !deferred {
		defer d.Module.drainLock.Release(1)

		suspended, deferred, err = d.querySuspended(queryCtx)
		if err != nil {
			return false, err
		}
	}

	if suspended {
		err = d.disconnectApplied(ctx)
		if err != nil {
			return false, fmt.Errorf("disconnect the peer before resuming I/O: %w", err)
		}
	}

	err = outdate(ctx)
	if err != nil {
		return false, err
	}

	d.Module.resumeDeferred = deferred

	if !suspended {
		return deferred, nil
	}

	return false, d.ResumeIO(ctx)
}

// ReclaimDeferredResume lets FencePeerAndResume resume I/O itself again, if it had deferred that to the handler's exit
// code and no exit code is pending any more. pending reports whether the kernel still waits for the handler.
func (d Driver) ReclaimDeferredResume(ctx context.Context, pending func() (bool, error)) error {
	err := d.Module.resumeLock.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	defer d.Module.resumeLock.Release(1)

	if d.Module.resumeDeferred {
		d.Module.resumeDeferred, err = pending()
	}

	return err
}

// NoteResumed records that I/O has resumed, which ends any resume that was deferred to the handler. It does nothing
// while a resume is in progress, because that call has newer information.
func (m *Module) NoteResumed() {
	if m.resumeLock.TryAcquire(1) {
		m.resumeDeferred = false
		m.resumeLock.Release(1)
	}
}

// querySuspended runs suspendedForFencing until ctx is done. hangs is true if the query has not returned by then: the
// kernel answers no query while another command hangs.
func (d Driver) querySuspended(ctx context.Context) (suspended, hangs bool, err error) {
	type result struct {
		suspended bool
		err       error
	}

	results := make(chan result, 1)

	go func() {
		suspended, err := d.suspendedForFencing(ctx)
		results <- result{suspended, err}
	}()

	select {
	case <-ctx.Done():
		return false, true, nil
	case r := <-results:
		return r.suspended, false, r.err
	}
}

// suspendedForFencing reports whether I/O is suspended until the peer is fenced, and antlerd has to resume it. If the
// peer's disk is already Outdated, the kernel has received the handler's success and may be starting a new data
// generation; it then resumes I/O itself.
func (d Driver) suspendedForFencing(ctx context.Context) (bool, error) {
	output, err := d.statistics(ctx)
	if err != nil {
		return false, err
	}

	switch k := ParseEvents(output); {
	case !k.Known || !k.Exists:
		return false, fmt.Errorf("resume I/O without the peer: the kernel reports no state for %s", DevicePath)
	case k.Connection == Connected:
		return false, ErrPeerReconnected
	case k.Suspended == "", k.PeerDisk == DiskOutdated:
		return false, nil
	case k.Suspended != resources.SuspendedFencing, k.Disk != resources.DiskUpToDate:
		return false, fmt.Errorf("the local replica is %s and its I/O is suspended for %s: the peer must take over", k.Disk, k.Suspended)
	}

	return true, nil
}
