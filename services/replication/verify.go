package replication

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/replication/drbd"
)

// Online verify.
//
// Many SD cards and USB bridges acknowledge a flush before they have written the data, and lose that data in a power
// cut. When such a replica reconnects, DRBD resyncs only the blocks written while it was away. The replicas would then
// differ, unnoticed until the one that lacks data becomes active. The active node therefore runs a full DRBD online
// verify shortly after every connect, and once a week.
//
// Differing blocks are resynced to the peer only if the local replica is verified (ReplicaStatusSpec.Sound):
//
//   - A verify has found the replicas identical since this node booted, so its disk has had no power cut in which to
//     lose writes.
//   - No peer that might hold different data has written to it since, that is, no unverified peer has been primary.
//
// To trigger the resync, antlerd disconnects the peer, which makes the quorum remove it from the up-to-date replicas,
// and then reconnects it.
//
// If the active node's replica is not verified, either replica may be the correct one. antlerd reports the mismatch to
// the operator and leaves them connected. After their next disconnect DRBD resyncs anyway, from whichever node is
// active then.

// VerifiedFlagPath exists if an online verify since boot has found the replicas identical.
const VerifiedFlagPath = constants.RunDir + "/replica-sound"

// verifyState schedules online verifies and keeps their results.
type verifyState struct {
	// verifiedFlag is set when a verify finds the replicas identical.
	verifiedFlag flagFile
	// delay and interval are the CompareAfter and CompareEvery timings.
	delay, interval time.Duration
	// due is the time of the next verify, or zero while none is possible. passedAt is when a verify last found the
	// replicas identical on the current connection.
	due, passedAt time.Time
	// peerVerified is true if the replicas were found identical on the current connection. After a restart of antlerd
	// it is taken from verifiedFlag.
	peerVerified bool
	// handled is the value of drbd.State.Verifies up to which results have been read. reading is its value when the
	// current step started.
	handled, reading int
	// mismatches counts consecutive verifies that found a difference. unrepairedKiB is the size of a difference that
	// antlerd does not repair.
	mismatches    int
	unrepairedKiB uint64
}

// observe updates the schedule after a change of the kernel's state.
func (v *verifyState) observe(before, after drbd.State, now time.Time) {
	switch {
	case !after.Known:
	case after.Connection != drbd.Connected:
		// Results are valid only for the connection on which they were found.
		v.due, v.passedAt, v.handled, v.unrepairedKiB, v.peerVerified = time.Time{}, time.Time{}, after.Verifies, 0, false
	case !before.Known, before.Connection != drbd.Connected, after.Connects != before.Connects:
		v.due, v.passedAt, v.handled, v.unrepairedKiB = now.Add(v.backoff()), time.Time{}, after.Verifies, 0
		v.peerVerified = !before.Known && v.verifiedFlag.isSet()
	case after.Resyncing():
		v.due, v.passedAt = now.Add(v.backoff()), time.Time{}
	}
}

// maxBackoffDoublings limits the backoff between verifies of replicas that differ every time.
const maxBackoffDoublings = 6

// backoff returns the delay before the next verify. The first mismatch adds no backoff, because a switchover waits for
// the verify that confirms the repair.
func (v *verifyState) backoff() time.Duration {
	if v.mismatches <= 1 {
		return v.delay
	}

	return v.delay << min(v.mismatches, maxBackoffDoublings)
}

// isDue reports whether a verify is due.
func (v *verifyState) isDue(now time.Time) bool { return !v.due.IsZero() && !now.Before(v.due) }

// untilDue returns the time until the next verify, or 0 if it is due or none is scheduled.
func (v *verifyState) untilDue(now time.Time) time.Duration {
	if v.due.IsZero() {
		return 0
	}

	return max(0, v.due.Sub(now))
}

// overwritten reports whether this replica receives writes from a peer that may hold different data: the peer is an
// unverified primary, or the source of a resync.
func (v *verifyState) overwritten(k drbd.State) bool {
	return k.PeerRole == resources.RolePrimary && !v.peerVerified || k.Replication == "SyncTarget" || k.Replication == "PausedSyncT"
}

// verifyStatus returns the active node's verify result. Results do not survive a restart of antlerd, which verifies
// again.
func (r *reconciler) verifyStatus() resources.VerifyState {
	switch {
	case !r.kernel.PrimaryWithPeer() || r.drbd.IsDRBD9():
		return ""
	case r.verify.unrepairedKiB > 0:
		return resources.VerifyMismatch
	case r.verify.passedAt.IsZero():
		return resources.VerifyPending
	default:
		return ""
	}
}

// mismatchError describes an unrepaired mismatch for the operator. It returns "" if there is none.
func (v *verifyState) mismatchError() string {
	if v.unrepairedKiB == 0 {
		return ""
	}

	return fmt.Sprintf("online verify found that the replicas differ by %d KiB, and either may be the correct one: a disk lost writes that it had acknowledged. "+
		"After the next disconnect, DRBD resyncs from the node that is active then: see docs/runbooks/verify-mismatch.md", v.unrepairedKiB)
}

// canVerify reports whether this node is active with a valid lease, is not handing over, and both replicas are
// connected and up to date.
func (in planInput) canVerify() bool {
	return in.spec.Role == resources.RolePrimary && in.spec.PeerTrusted && !in.spec.HandsOver && in.kernel.Mirrored()
}

// readVerifyResult reads the result of an online verify. If the peer must be resynced from this replica, it
// disconnects the peer; stepConnect then reconnects it, which starts the resync.
func (e executor) readVerifyResult(ctx context.Context, spec resources.ReplicaSpecSpec) (measured drbd.State, disconnected bool, err error) {
	measured, err = e.drbd.Measure(ctx)
	if err != nil {
		return measured, false, err
	}

	if measured.OutOfSync == 0 || spec.Role != resources.RolePrimary || !spec.PeerTrusted || spec.HandsOver || !measured.Mirrored() || !e.verifiedFlag.isSet() {
		return measured, false, nil
	}

	return measured, true, e.drbd.DisconnectPeer(ctx, spec, e.timing)
}

// recordVerifyResult records the result of an online verify and schedules the next one.
func (r *reconciler) recordVerifyResult(measured drbd.State, disconnected bool) {
	v, now := &r.verify, time.Now()
	v.handled, v.due = v.reading, now.Add(v.backoff())

	// Ignore the result if the loss of a disk or of the peer ended the verify, or if the local disk has failed since
	// the result was read.
	if measured.Connection != drbd.Connected || !measured.BothUpToDate() || r.diskLost {
		return
	}

	active := r.kernel.Role == resources.RolePrimary

	if measured.OutOfSync > 0 {
		r.recordMismatch(measured.OutOfSync, disconnected, active, now)

		return
	}

	v.mismatches, v.unrepairedKiB, v.passedAt, v.due, v.peerVerified = 0, 0, now, now.Add(v.interval), true
	r.logVerifiedFlagError(v.verifiedFlag.set())

	if active {
		r.Events.Emit(events.ReplicationCompared, r.eventEpoch(), fmt.Sprintf("online verify found the replicas identical (%d MiB)", measured.Size>>10))
	}
}

// recordMismatch records that the replicas differ by kib KiB.
func (r *reconciler) recordMismatch(kib uint64, disconnected, active bool, now time.Time) {
	v := &r.verify
	v.mismatches++
	v.due = now.Add(v.backoff())

	action := "resyncing the peer from this replica"

	switch {
	case !active:
		// The active replica may be the faulty one, and its writes have reached this one.
		r.logVerifiedFlagError(v.verifiedFlag.clear())

		return
	case !disconnected:
		action = "either may be the correct one, so they are left unchanged"
		v.unrepairedKiB, v.due = kib, now.Add(v.interval)
	}

	r.Events.Emit(events.ReplicationDiffered, r.eventEpoch(), fmt.Sprintf("online verify found that the replicas differ by %d KiB, although both disks acknowledged all writes: %s", kib, action))
}

// logVerifiedFlagError logs a failure to set or clear the verified flag.
func (r *reconciler) logVerifiedFlagError(err error) {
	if err != nil {
		r.logger.Warn("replica: failed to update the verified flag", zap.Error(err))
	}
}
