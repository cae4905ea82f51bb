package replication

import (
	"time"

	"go.uber.org/zap/zapcore"

	"antler/api/resources"
	"antler/services/replication/drbd"
)

// step is one operation on the replica. Its value appears in logs and error messages.
type step string

const (
	stepNone            step = ""
	stepInspect         step = "inspect the device"
	stepCreate          step = "create the replica"
	stepUp              step = "bring the replica up"
	stepAbortIO         step = "abort suspended I/O"
	stepDemote          step = "demote"
	stepReattach        step = "reattach the disk"
	stepRetire          step = "take down the replica, which has moved to another node"
	stepSkipInitialSync step = "skip the initial resync"
	stepForcePrimary    step = "force the first promotion"
	stepPromote         step = "promote"
	stepFencePeer       step = "fence the peer"
	stepConnect         step = "reconnect to the peer"
	stepRequireBoth     step = "require both replicas"
	stepDiscard         step = "save and discard this replica's changes"
	stepMeasure         step = "measure the resync"
	stepVerify          step = "start an online verify"
	stepVerifyResult    step = "read the online verify result"
)

// planInput is everything that the choice of the next step depends on.
type planInput struct {
	// spec is nil while this node has no ReplicaSpec.
	spec       *resources.ReplicaSpecSpec
	kernel     drbd.State
	inspection inspection
	// staleConfig is true if the running resource's configuration differs from the desired one.
	staleConfig bool
	// aborted is true if this node is leaving the primary role by aborting I/O, until its disk is reattached.
	aborted bool
	// diskLost is true if an I/O error has detached the disk.
	diskLost bool
	// failedEpoch is the epoch in which promotion failed.
	failedEpoch uint64
	// drbd9 is true if the kernel has DRBD 9.
	drbd9 bool
	// fencing is true while a request of the fence-peer handler is in progress.
	fencing bool
	// verifyDue is true if an online verify is due. verifyFinished is true if one has finished and its result has not
	// been read.
	verifyDue, verifyFinished bool
}

// nextStep chooses the next step. The order matters: first leave dangerous states, then reach the desired role, then
// do maintenance.
func nextStep(in planInput) step {
	switch {
	case in.spec == nil || !in.kernel.Known:
		return stepNone
	case !in.kernel.Exists:
		return in.nextSetupStep()
	case in.spec.Force && in.kernel.Role == resources.RolePrimary && in.kernel.Suspended != "":
		return stepAbortIO
	case in.spec.Role == resources.RoleSecondary && in.kernel.Role == resources.RolePrimary:
		return stepDemote
	case in.spec.Away && in.kernel.Role == resources.RoleSecondary:
		return stepRetire
	// DRBD 9 would remove the device from under a mounted file system.
	case in.aborted && in.kernel.Role == resources.RoleSecondary && in.spec.InUse:
		return stepNone
	case in.aborted && in.kernel.Role == resources.RoleSecondary && in.hasConsent():
		return stepReattach
	// The disk is detached, but neither by a failure nor by an abort.
	case in.kernel.Disk == drbd.DiskDiskless && !in.aborted && !in.diskLost && in.hasConsent():
		return stepUp
	// Not after an abort or a disk failure: drbdadm adjust would attach the disk.
	case in.staleConfig && in.hasConsent() && (in.kernel.Role != resources.RolePrimary || in.kernel.Suspended == "") && !in.aborted && !in.diskLost:
		return stepUp
	// The replica was forced out of the primary role (DRBD 9) and must not be promoted again.
	case in.spec.Force && in.kernel.Role != resources.RolePrimary:
		return in.nextMaintenanceStep()
	case in.spec.Role == resources.RolePrimary && in.kernel.Role != resources.RolePrimary:
		return in.nextPromotionStep()
	case in.spec.Role == resources.RolePrimary && resources.WaitsForFencing(in.kernel.Suspended) && !in.fencing && in.canResumeAlone():
		return stepFencePeer
	case unmirrored(in.spec, in.kernel):
		return stepFencePeer
	}

	return in.nextMaintenanceStep()
}

// hasConsent reports whether the quorum is known to count on this node's replica, and so which node has the other one.
// Until then the applied configuration is left unchanged.
func (in planInput) hasConsent() bool { return in.spec.ConsentID != "" }

// canResumeAlone reports whether the peer is lost and the local disk is fit to continue without it. If the disk is
// not, the peer must take over.
func (in planInput) canResumeAlone() bool {
	// DRBD 9 also suspends I/O while a connected peer's disk is not up to date.
	peerLost := in.kernel.Connection != drbd.Connected || in.drbd9 && !in.kernel.PeerUpToDate()

	return peerLost && in.kernel.Disk == resources.DiskUpToDate && !in.aborted
}

// unmirrored reports whether the peer is connected but does not receive writes, while the quorum still considers it up
// to date and may grant it the next epoch. DRBD calls the fence-peer handler only for a lost peer, so antlerd must
// fence this one itself.
func unmirrored(spec *resources.ReplicaSpecSpec, k drbd.State) bool {
	if spec.Role != resources.RolePrimary || !spec.PeerTrusted || k.Role != resources.RolePrimary || k.Connection != drbd.Connected || k.Disk != resources.DiskUpToDate {
		return false
	}

	switch k.PeerDisk {
	case drbd.DiskDiskless, drbd.DiskFailed, drbd.DiskInconsistent, drbd.DiskOutdated, drbd.DiskConsistent:
		return true
	}

	return false
}

// nextSetupStep chooses the step for a resource that does not exist in the kernel.
func (in planInput) nextSetupStep() step {
	switch {
	case in.inspection.phase == resources.ReplicaPhaseUnknown, in.inspection.consent != in.spec.ConsentID:
		return stepInspect
	// Wait for the consent. A replica that was moved away while this node was off could otherwise connect and be
	// mistaken for its successor.
	case in.inspection.phase == resources.ReplicaPhaseDown && in.hasConsent():
		return stepUp
	case in.inspection.phase == resources.ReplicaPhaseBlank && in.hasConsent():
		return stepCreate
	}

	return stepNone
}

// nextPromotionStep chooses the next step towards the primary role.
func (in planInput) nextPromotionStep() step {
	k := in.kernel
	fresh := in.spec.First && !in.spec.Formatted && k.Disk == drbd.DiskInconsistent

	switch {
	// Without a local disk DRBD would serve the peer's data, but only the quorum knows whether that data is complete.
	case !drbd.DiskAttached(k.Disk):
		return in.nextMaintenanceStep()
	case fresh && in.spec.Peer == "":
		return stepForcePrimary
	// A peer that is blank too gets a full resync. A peer that has data is left to DRBD, which refuses to connect the
	// two.
	case fresh && in.spec.Restored && k.PeerDisk != resources.DiskUpToDate && in.failedEpoch != in.spec.Epoch:
		return stepForcePrimary
	// The replicas are identical, because both were zeroed when they were created.
	case fresh && k.Connection == drbd.Connected && k.PeerDisk == drbd.DiskInconsistent:
		return stepSkipInitialSync
	// The peer is still being created, or has not yet learned that the initial resync was skipped.
	case fresh, in.spec.First && !in.spec.Formatted && !in.spec.Restored && in.spec.Peer != "" && !in.peerReceivesWrites():
		return in.nextMaintenanceStep()
	case in.failedEpoch == in.spec.Epoch:
		return in.nextMaintenanceStep()
	}

	return stepPromote
}

// peerReceivesWrites reports whether local writes reach the peer, either now or by the end of the running resync.
func (in planInput) peerReceivesWrites() bool {
	return in.kernel.Connection == drbd.Connected && (in.kernel.PeerDisk == resources.DiskUpToDate || in.kernel.Resyncing())
}

// nextMaintenanceStep chooses among the steps that neither change the role nor end a dangerous state.
func (in planInput) nextMaintenanceStep() step {
	// On DRBD 9 a split brain is only assumed, so the connection is still retried: see splitBrainRetry.
	unresolvedSplit := in.kernel.SplitBrain && !in.spec.PeerDiscards && !in.drbd9

	switch {
	case in.spec.Discard && in.kernel.SplitBrain && in.kernel.IsStandAlone() && in.kernel.Role == resources.RoleSecondary && !in.aborted:
		return stepDiscard
	// Do not reconnect between an abort and the reattach (see abortIO). Do not reconnect while the peer is being
	// fenced either: DRBD would treat it as in sync, and skip the resync.
	case in.spec.Peer != "" && in.kernel.IsStandAlone() && !unresolvedSplit && !in.aborted && !in.fencing:
		return stepConnect
	case in.kernel.Resyncing():
		return stepMeasure
	// A former primary that wrote alone must give up its claim to quorum. In a split brain, its peer would otherwise
	// outdate itself, although that may be the side to keep.
	case in.spec.Role == resources.RoleSecondary && in.spec.Peer != "" && in.kernel.Quorate && in.kernel.Connection != drbd.Connected:
		return stepRequireBoth
	case in.verifyFinished && in.spec.Role != "" && in.kernel.Replication == drbd.Established:
		return stepVerifyResult
	case in.verifyDue && in.canVerify():
		return stepVerify
	}

	return stepNone
}

// splitBrainRetry is the interval between connection attempts during a split brain on DRBD 9. If the connection was
// refused for another reason, the replicas reconnect by themselves once that has passed.
const splitBrainRetry = 30 * time.Second

// retryDelay returns the delay before a step runs again, with exponential backoff for some. Steps that a failover
// waits for are retried quickly.
func (s step) retryDelay(failures int) time.Duration {
	switch s {
	case stepReattach:
		return min(5*time.Second, 100*time.Millisecond<<min(failures, 6))
	case stepDemote, stepAbortIO:
		// DRBD refuses "secondary" while the device is mounted, and briefly after any process has opened it.
		return 100 * time.Millisecond
	case stepFencePeer, stepSkipInitialSync, stepForcePrimary, stepPromote:
		return 300 * time.Millisecond
	case stepMeasure, stepInspect:
		return 2 * time.Second
	}

	return min(10*time.Second, 500*time.Millisecond<<min(failures, 5))
}

// logLevel returns the step's log level. Steps that run every few seconds are logged at debug level.
func (s step) logLevel() zapcore.Level {
	if s == stepInspect || s == stepMeasure {
		return zapcore.DebugLevel
	}

	return zapcore.InfoLevel
}

// stillWanted reports whether a running step should continue under the current spec. A promotion, for example, is
// canceled as soon as the lease is lost.
func (s step) stillWanted(started, current *resources.ReplicaSpecSpec) bool {
	switch s {
	case stepPromote, stepFencePeer, stepSkipInitialSync, stepForcePrimary:
		return current != nil && current.Role == resources.RolePrimary && current.Epoch == started.Epoch
	case stepVerifyResult:
		return current != nil && current.Role == started.Role && current.Epoch == started.Epoch
	case stepDiscard:
		return current != nil && current.Discard && current.Epoch == started.Epoch
	}

	return true
}
