package authority

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"antler/services/authority/fsm"
)

// nextSeq returns the next sequence number of this run of antlerd.
func (a *Authority) nextSeq() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.sequence.Next()
}

// heldEpoch returns the epoch that this node holds, for a command that only the holder may propose.
func (a *Authority) heldEpoch(kind fsm.Kind) (uint64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if !a.holdsLocked() {
		return 0, fsm.Reject(fsm.ErrNotHolder, "%s: this node does not hold epoch %d; the holder is %q", kind, a.state.Epoch, a.state.Holder)
	}

	return a.state.Epoch, nil
}

// Outdate records that peer will miss the writes from now on. DRBD's fence handler calls it while I/O is frozen, and
// I/O may resume only if it returns nil. It retries until the quorum has applied or rejected the command, or ctx is
// done.
func (a *Authority) Outdate(ctx context.Context, peer string) error {
	epoch, err := a.heldEpoch(fsm.KindOutdate)
	if err != nil {
		return err
	}

	for {
		seq := a.nextSeq()
		err := a.propose(ctx, fsm.Command{Kind: fsm.KindOutdate, Epoch: epoch, Node: a.config.Self, Peer: peer, Seq: seq}, func(s fsm.State) bool {
			return s.Epoch == epoch && s.Observed[peer] >= seq && !s.IsUpToDate(peer)
		})

		// A MarkUpToDate with a later sequence number was applied first. The fence handler is still waiting, so the
		// link is still down. Retry with a newer number.
		if !errors.Is(err, fsm.ErrStaleObservation) || ctx.Err() != nil {
			return err
		}
	}
}

// MarkUpToDate records that peer has every write, if check returns true. check must query the kernel, without a cache,
// for whether DRBD is connected to peer and both disks are UpToDate. It is called after the sequence number is taken,
// so an Outdate that the kernel requests later always takes precedence.
func (a *Authority) MarkUpToDate(ctx context.Context, peer string, check func(context.Context) (bool, error)) error {
	epoch, err := a.heldEpoch(fsm.KindMarkUpToDate)
	if err != nil {
		return err
	}

	seq := a.nextSeq()

	upToDate, err := check(ctx)
	if err != nil || !upToDate {
		return err
	}

	return a.propose(ctx, fsm.Command{Kind: fsm.KindMarkUpToDate, Epoch: epoch, Node: a.config.Self, Peer: peer, Seq: seq}, func(s fsm.State) bool {
		return s.Epoch == epoch && s.Observed[peer] >= seq && s.IsUpToDate(peer)
	})
}

// Formatted records that the file system and the metadata exist. No node formats after that.
func (a *Authority) Formatted(ctx context.Context) error {
	epoch, err := a.heldEpoch(fsm.KindFormatted)
	if err != nil {
		return err
	}

	return a.propose(ctx, fsm.Command{Kind: fsm.KindFormatted, Epoch: epoch, Node: a.config.Self}, fsm.State.Formatted)
}

// Release releases the epoch. The caller must have stopped mfsmaster and removed the floating address. Another node
// may be granted the next epoch as soon as the release is recorded; it then waits for this node to unmount and demote.
// failed means that this node could not serve, for the given reason.
//
// The call invalidates this node's lease, whatever the quorum answers.
func (a *Authority) Release(ctx context.Context, reason string, failed bool) error {
	epoch, err := a.heldEpoch(fsm.KindRelease)
	if err != nil {
		return err
	}

	c := fsm.Command{Kind: fsm.KindRelease, Epoch: epoch, Node: a.config.Self, Reason: reason, Failed: failed}

	a.update(func() {
		a.lease.Abandon(epoch)
		c.Run, c.Seq = a.identity.Run, a.sequence.Next()
	})

	err = a.propose(ctx, c, released(epoch))

	var rejection *fsm.Rejection
	if err != nil && !errors.As(err, &rejection) {
		// The caller does not retry, so retryRelease does.
		a.update(func() { a.pendingRelease = c })
	}

	return err
}

// BeginShutdown reports to the leader that this node is shutting down, so that it is granted no further epoch. If the
// node is active, its controllers start a switchover.
func (a *Authority) BeginShutdown() {
	a.update(func() { a.report.Leaving = true })
	a.requestRenewal()
}

// Hold asks the quorum to delay the next grant by d, at most RestartHold, for a planned restart of antlerd on
// the holder. During the restart mfsmaster keeps serving with no antlerd to stop it, so the caller may restart only if
// Hold returns nil. A hold of 0 clears the hold; the next run of antlerd does that once it has a lease.
func (a *Authority) Hold(ctx context.Context, d time.Duration) error {
	epoch, err := a.heldEpoch(fsm.KindHold)
	if err != nil {
		return err
	}

	d = min(d, a.times().RestartHold)
	seq := a.nextSeq()
	c := fsm.Command{Kind: fsm.KindHold, Epoch: epoch, Node: a.config.Self, HoldMS: d.Milliseconds(), Seq: seq}

	if err := a.propose(ctx, c, func(s fsm.State) bool { return s.Epoch == epoch && s.HoldSeq == seq }); err != nil {
		return err
	}

	a.leaseStoreMu.Lock()
	a.requestedHold = d
	a.leaseStoreMu.Unlock()
	a.saveLease()

	// If the lease is still valid after the hold was recorded, no leader decided on a grant before the hold, and every
	// leader sees the hold from now on.
	if d > 0 && !a.LeaseValid() {
		return fsm.Reject(fsm.ErrNotHolder, "hold epoch %d: the lease expired before the hold was recorded", epoch)
	}

	return nil
}

// SetTarget requests a switchover to the node. It returns once the request is recorded. AuthorityStatus shows the
// progress.
func (a *Authority) SetTarget(ctx context.Context, node string) error {
	epoch := a.knownState().Epoch

	return a.propose(ctx, fsm.Command{Kind: fsm.KindSetTarget, Epoch: epoch, Node: node}, func(s fsm.State) bool {
		return s.Target == node || s.Epoch > epoch && s.Holder == node
	})
}

// ForceGrant grants the next epoch to a replica that may lack acknowledged writes. who and why go into the audit
// trail. It fails with fsm.ErrLeaseRunning while the holder may still be serving.
func (a *Authority) ForceGrant(ctx context.Context, node, who, why string) error {
	epoch := a.knownState().Epoch + 1
	c := fsm.Command{Kind: fsm.KindForceGrant, Epoch: epoch, Node: node, Who: who, Why: why, At: a.config.Now().Unix()}

	return a.propose(ctx, c, func(s fsm.State) bool { return s.Epoch == epoch && s.Holder == node })
}

// Restore grants the next epoch to a node that has metadata of the given version, to re-create the cluster's file
// system from it. It is rejected in the same cases as ForceGrant.
func (a *Authority) Restore(ctx context.Context, node string, metaVersion, metadataID uint64, who, why string) error {
	epoch := a.knownState().Epoch + 1
	c := fsm.Command{
		Kind: fsm.KindRestore, Epoch: epoch, Node: node, MetaVersion: metaVersion, MetadataID: metadataID,
		Who: who, Why: why, At: a.config.Now().Unix(),
	}

	return a.propose(ctx, c, func(s fsm.State) bool { return s.Epoch == epoch && s.Holder == node })
}

// Discard discards the writes that only the node's replica has, so that it is resynced from the holder. who and why go
// into the audit trail.
func (a *Authority) Discard(ctx context.Context, node, who, why string) error {
	epoch := a.knownState().Epoch
	c := fsm.Command{Kind: fsm.KindDiscard, Epoch: epoch, Node: node, Who: who, Why: why, At: a.config.Now().Unix()}

	return a.propose(ctx, c, func(s fsm.State) bool { return s.Epoch == epoch && s.Discard == node })
}

// MoveReplica moves a replica from one node, which must not be the holder, to another. who and why go into the audit
// trail.
func (a *Authority) MoveReplica(ctx context.Context, from, to, who, why string) error {
	c := fsm.Command{
		Kind: fsm.KindMoveReplica, Epoch: a.knownState().Epoch, Peer: from, Node: to, ConsentID: rand.Text(),
		Who: who, Why: why, At: a.config.Now().Unix(),
	}

	return a.propose(ctx, c, func(s fsm.State) bool { return s.ConsentFor(to) == c.ConsentID })
}

// RecordVersion records the version and ID of the metadata that this node serves. After fsm.ErrOldVersion or
// fsm.ErrForeignMetadata the node must stop serving.
func (a *Authority) RecordVersion(ctx context.Context, metaVersion, metadataID uint64) error {
	epoch, err := a.heldEpoch(fsm.KindRecordVersion)
	if err != nil {
		return err
	}

	c := fsm.Command{Kind: fsm.KindRecordVersion, Epoch: epoch, Node: a.config.Self, MetaVersion: metaVersion, MetadataID: metadataID}

	// A repeated command is accepted again, so a rejection is never caused by a retry.
	return a.propose(ctx, c, func(fsm.State) bool { return false })
}

// AcceptVersion allows older or foreign metadata to be started. who and why go into the audit trail.
func (a *Authority) AcceptVersion(ctx context.Context, metaVersion, metadataID uint64, who, why string) error {
	c := fsm.Command{
		Kind: fsm.KindAcceptVersion, Epoch: a.knownState().Epoch, MetaVersion: metaVersion, MetadataID: metadataID,
		Who: who, Why: why, At: a.config.Now().Unix(),
	}

	return a.propose(ctx, c, func(s fsm.State) bool {
		return s.MetaVersion == metaVersion && s.MetadataID == metadataID &&
			slices.ContainsFunc(s.Audit, func(audit fsm.Audit) bool { return audit.Kind == c.Kind && audit.At == c.At && audit.Who == who })
	})
}

// LeaseValid reports whether this node may serve now.
func (a *Authority) LeaseValid() bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.holdsLocked() && a.lease.Valid(a.config.Now(), a.state.Epoch)
}

// MayRunUntil returns the time until which mfsmaster may run on this node, under this run's lease and its pause, or the
// previous run's lease. It returns the zero time if mfsmaster may not run now. Status has the same information; this
// method is for self-fencing, which must not depend on a controller to pass it on.
func (a *Authority) MayRunUntil() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()

	now, until := a.config.Now(), time.Time{}

	if a.mayInheritLocked() && now.Before(a.inheritedUntil) {
		until = a.inheritedUntil
	}

	leased := a.lease.Valid(now, a.state.Epoch) || a.lease.Paused(a.timesLocked(), now, a.state.Epoch)

	if end := a.lease.Until().Add(a.timesLocked().MaxPause()); a.holdsLocked() && leased && end.After(until) {
		until = end
	}

	return until
}

func (a *Authority) knownState() fsm.State {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.state
}
