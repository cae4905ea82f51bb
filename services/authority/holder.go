package authority

import (
	"cmp"
	"slices"
	"time"

	"antler/api/resources"
)

// holderAction is a command that the holder must propose.
type holderAction int

const (
	holderIdle holderAction = iota
	holderRecordFormatted
	holderMarkUpToDate
	holderRecordVersion
	holderReleaseForSwitchover
	holderReleaseAfterFailure
)

// holderInputs is everything that the choice of a holderAction depends on.
type holderInputs struct {
	record  resources.AuthorityStatusSpec
	replica resources.ReplicaStatusSpec
	master  resources.MasterStatusSpec
	// address is true while this node has the floating address.
	address bool
	// lossy is true if the cluster accepts that a power cut loses acknowledged metadata, so that versions may go
	// backwards.
	lossy bool
	// recorded is the last recorded metadata version, and recordedAt is when it was recorded.
	recorded   uint64
	recordedAt time.Time
	interval   time.Duration
	now        time.Time
}

// nextHolderAction returns the holder's next action. It is a pure function.
func nextHolderAction(s holderInputs) holderAction {
	if s.record.Starting || !s.record.IsHolder {
		return holderIdle
	}

	switch {
	case s.record.Leaving:
		if s.stopped() {
			return holderReleaseForSwitchover
		}

		return holderIdle
	case s.record.HandsOver():
		if s.dead() && !s.address {
			return holderReleaseForSwitchover
		}

		return holderIdle
	case s.record.LeaseValid && s.failed() != "":
		if s.dead() {
			return holderReleaseAfterFailure
		}

		return holderIdle
	case !s.record.LeaseValid:
		return holderIdle
	case s.master.Formatted && s.master.Epoch == s.record.Epoch && !s.record.Formatted:
		return holderRecordFormatted
	case s.peerIsBack():
		return holderMarkUpToDate
	case s.versionIsDue():
		return holderRecordVersion
	}

	return holderIdle
}

// switchoverReason returns the release reason of a planned switchover.
func (s holderInputs) occasion() string {
	if s.record.Leaving {
		return "the node is shutting down"
	}

	return "switchover to " + s.record.Target
}

// demoted reports whether this node has unmounted the replica, demoted it and removed the floating address.
func (s holderInputs) stopped() bool {
	return !s.master.Mounted && s.replica.Phase != resources.ReplicaPhaseUnknown && s.replica.Role != resources.RolePrimary && !s.address
}

// masterStopped reports whether no mfsmaster runs on this node. From then on the quorum may grant to another node:
// DRBD allows no second primary, and the next holder waits for this node to unmount before it disconnects from it.
//
// A master phase from another epoch, or from an antlerd that has just started and not yet inspected the master, proves
// nothing. In that case the replica must be secondary, which is impossible under a running master.
func (s holderInputs) dead() bool {
	if s.master.Epoch != s.record.Epoch {
		return s.stopped()
	}

	switch s.master.Phase {
	case resources.MasterPhaseUnmounting, resources.MasterPhaseStopped, resources.MasterPhaseFailed:
		return true
	}

	return false
}

// failure returns the reason why this node cannot serve in this epoch, or "".
func (s holderInputs) failed() string {
	switch {
	case s.master.Phase == resources.MasterPhaseFailed && s.master.Epoch == s.record.Epoch:
		return s.master.Error
	case s.replica.FailedEpoch == s.record.Epoch:
		return cmp.Or(s.replica.Error, "the replica could not be promoted")
	case s.replica.IOErrors > 0:
		// DRBD would continue over the network. But the peer serves better if it is up to date; if it is not, no node
		// serves until the operator decides.
		return "the replica's disk failed: " + s.replica.Error
	}

	return ""
}

// peer returns the other replica according to the quorum, once that is also DRBD's peer. Until then it returns "".
func (s holderInputs) peer() string {
	if peer := s.record.OtherReplica(); peer == s.replica.Peer {
		return peer
	}

	return ""
}

func (s holderInputs) peerIsBack() bool {
	return s.peer() != "" && !slices.Contains(s.record.UpToDate, s.peer()) && s.replica.Connection == "Connected" &&
		s.replica.Disk == "UpToDate" && s.replica.PeerDisk == "UpToDate"
}

func (s holderInputs) versionIsDue() bool {
	return !s.lossy && s.master.Answering && s.master.Epoch == s.record.Epoch && s.master.MetadataID != 0 &&
		s.master.MetaVersion > s.recorded && s.now.Sub(s.recordedAt) >= s.interval
}
