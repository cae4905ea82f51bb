package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"antler/api/resources"
	"antler/services/host/wait"
	"antler/services/replication/drbd"
)

// abortIO fails all suspended I/O, so that the node can leave the primary role. It performs what drbd_adm_resume_io
// calls a multi-stage forced down: once the disk is detached, resuming I/O fails every suspended request, and none
// reaches a disk. mfsmaster has already been sent SIGKILL (see ReplicaSpecSpec.Force), so it cannot acknowledge those
// writes to a client.
//
// The disk must be Diskless before I/O resumes, not merely Failed. Otherwise DRBD writes a new data generation to it
// that the peer lacks, and the replicas end in a split brain. For the same reason the peer is disconnected first: a
// peer that reconnects to a diskless primary treats its own data as the next generation.
//
// DRBD 9 does all of this in one command, and keeps the disk attached.
func (e executor) abortIO(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State) error {
	// A disk that an I/O error has detached must not be reattached, so it gets no abort flag.
	if drbd.DiskAttached(latest().Disk) {
		err := e.detach(ctx, spec, latest)
		if err != nil {
			return err
		}
	}

	if e.drbd.IsDRBD9() {
		return e.drbd.ForceSecondary(ctx)
	}

	for latest().Disk != drbd.DiskDiskless {
		if wait.Sleep(ctx, detachPoll) != nil {
			return fmt.Errorf("detach the backing disk of %s: timed out, and I/O stays suspended: reset this node", drbd.DevicePath)
		}
	}

	return e.drbd.ResumeIO(ctx)
}

// detach sets the abort flag. On DRBD 8.4 it then disconnects the peer and force-detaches the disk, in that order.
func (e executor) detach(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State) error {
	err := e.abortFlag.set()
	if err != nil || e.drbd.IsDRBD9() {
		return err
	}

	if spec.Peer != "" && !latest().IsStandAlone() {
		err = e.drbd.DisconnectPeer(ctx, spec, e.timing)
		if err != nil {
			return err
		}
	}

	return e.drbd.ForceDetach(ctx)
}

// detachPoll is the interval at which abortIO checks whether the disk is detached.
const detachPoll = 10 * time.Millisecond

// reattach takes the resource down and up again, which attaches the disk that abortIO detached.
func (e executor) reattach(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State) error {
	err := e.awaitHelpers(ctx)
	if err != nil {
		return err
	}

	// DRBD 9 may have reconnected, and refuses a graceful disconnect that costs the primary its quorum.
	if e.drbd.IsDRBD9() && spec.Peer != "" && !latest().IsStandAlone() {
		err = e.drbd.DisconnectPeer(ctx, spec, e.timing)
		if err != nil {
			return err
		}
	}

	err = e.drbd.Down(ctx)
	if err != nil {
		return err
	}

	return e.up(ctx, spec)
}

// beginAbort records that the replica is being forced out of the primary role.
func (r *reconciler) beginAbort() {
	if !r.aborted {
		r.aborted, r.abortedAt = true, time.Now()
	}

	r.Handler.SetRefusing(true)
}

// endAbortIfAttached ends the abort once the kernel reports a secondary with an attached disk: the disk was either
// reattached or never detached. DRBD 9 keeps its disk, so there the abort ends when stepReattach succeeds.
func (r *reconciler) endAbortIfAttached() {
	if !r.aborted || r.drbd.IsDRBD9() || r.current != stepNone || r.kernel.Role != resources.RoleSecondary || !drbd.DiskAttached(r.kernel.Disk) {
		return
	}

	err := r.abortFlag.clear()
	if err != nil {
		r.logger.Warn("replica: failed to clear the abort flag", zap.Error(err))

		return
	}

	r.aborted = false
}

// updateHandlerRefusal makes the fence-peer handler fail while this node is being forced out of the primary role or
// has lost its disk. The peer must then take over, so it must not be outdated.
func (r *reconciler) updateHandlerRefusal() { r.Handler.SetRefusing(r.aborted || r.diskLost) }

// trackDiskLoss records that an I/O error has detached the disk. The loss holds until the resource is gone or an
// operator attaches a disk. antlerd does not reattach it, because that would forget the writes that have since reached
// only the peer.
//
// The watcher may have started after the error. A diskless primary therefore counts as a loss too: its only other
// cause is an abort, which has its own flag.
func (r *reconciler) trackDiskLoss() {
	switch {
	case r.kernel.Known && !r.kernel.Exists, drbd.DiskAttached(r.kernel.Disk):
		r.diskLost = false
	case !r.aborted && (r.kernel.DiskFailures > 0 || r.kernel.Role == resources.RolePrimary && r.kernel.Disk == drbd.DiskDiskless):
		r.diskLost = true
	}

	if r.diskLost == r.diskLostFlagged {
		return
	}

	update := r.diskLostFlag.clear
	if r.diskLost {
		update = r.diskLostFlag.set
	}

	err := errors.Join(update(), r.verifiedFlag.clear())
	if err != nil {
		r.logger.Warn("replica: failed to update the flag files; a restarted antlerd would misjudge whether the disk is lost", zap.Bool("lost", r.diskLost), zap.Error(err))

		return
	}

	r.diskLostFlagged = r.diskLost
}

// untilReattachDeadline returns the time left to reattach the disk after an abort, or 0 if there is no abort or the
// deadline has passed. Past the deadline, the holder of the epoch must no longer keep it from the other node.
func (r *reconciler) untilReattachDeadline() time.Duration {
	if !r.aborted {
		return 0
	}

	return max(0, r.Timing.PromoteDeadline-time.Since(r.abortedAt))
}

func (r *reconciler) reattachOverdue() bool { return r.aborted && r.untilReattachDeadline() == 0 }

// selfFenceIfStuck resets this node (self-fence) if I/O is still suspended after twice the abort's deadline. A command
// that hangs in the kernel blocks the commands that would abort the I/O, and this node serves no clients meanwhile.
func (r *reconciler) selfFenceIfStuck() {
	if !r.aborted || r.spec == nil || !r.spec.Force || r.kernel.Role != resources.RolePrimary || r.kernel.Suspended == "" {
		return
	}

	left := 2*r.Timing.PromoteDeadline - time.Since(r.abortedAt)
	if left > 0 {
		r.requeueAfter = sooner(r.requeueAfter, left)

		return
	}

	err := r.SelfFence(fmt.Sprintf("the replica's suspended I/O could not be aborted (%s)", cmp.Or(r.current, stepAbortIO)))
	if err != nil {
		r.logger.Error("replica: self-fencing failed; reset this node", zap.Error(err))
	}
}

// sooner returns the shorter of two delays. 0 means that there is no delay to wait for.
func sooner(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}

	return min(a, b)
}
