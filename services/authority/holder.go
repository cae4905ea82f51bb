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
	authority resources.AuthorityStatusSpec
	replica   resources.ReplicaStatusSpec
	master    resources.MasterStatusSpec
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
	if s.authority.Starting || !s.authority.IsHolder {
		return holderIdle
	}

	switch {
	case s.authority.Leaving:
		if s.demoted() {
			return holderReleaseForSwitchover
		}

		return holderIdle
	case s.authority.HandingOver():
		if s.masterStopped() && !s.address {
			return holderReleaseForSwitchover
		}

		return holderIdle
	case s.authority.LeaseValid && s.failure() != "":
		if s.masterStopped() {
			return holderReleaseAfterFailure
		}

		return holderIdle
	case !s.authority.LeaseValid:
		return holderIdle
	case s.master.Formatted && s.master.Epoch == s.authority.Epoch && !s.authority.Formatted:
		return holderRecordFormatted
	case s.peerResynced():
		return holderMarkUpToDate
	case s.versionIsDue():
		return holderRecordVersion
	}

	return holderIdle
}

// switchoverReason returns the release reason of a planned switchover.
func (s holderInputs) switchoverReason() string {
	if s.authority.Leaving {
		return "the node is shutting down"
	}

	return "switchover to " + s.authority.Target
}

// demoted reports whether this node has unmounted the replica, demoted it and removed the floating address.
func (s holderInputs) demoted() bool {
	return !s.master.Mounted && s.replica.Phase != resources.ReplicaPhaseUnknown && s.replica.Role != resources.RolePrimary && !s.address
}

// masterStopped reports whether no mfsmaster runs on this node. From then on the quorum may grant to another node:
// DRBD allows no second primary, and the next holder waits for this node to unmount before it disconnects from it.
//
// A master phase from another epoch, or from an antlerd that has just started and not yet inspected the master, proves
// nothing. In that case the replica must be secondary, which is impossible under a running master.
func (s holderInputs) masterStopped() bool {
	if s.master.Epoch != s.authority.Epoch {
		return s.demoted()
	}

	switch s.master.Phase {
	case resources.MasterPhaseUnmounting, resources.MasterPhaseStopped, resources.MasterPhaseFailed:
		return true
	}

	return false
}

// failure returns the reason why this node cannot serve in this epoch, or "".
func (s holderInputs) failure() string {
	switch {
	case s.master.Phase == resources.MasterPhaseFailed && s.master.Epoch == s.authority.Epoch:
		return s.master.Error
	case s.replica.FailedEpoch == s.authority.Epoch:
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
	if peer := s.authority.OtherReplica(); peer == s.replica.Peer {
		return peer
	}

	return ""
}

func (s holderInputs) peerResynced() bool {
	return s.peer() != "" && !slices.Contains(s.authority.UpToDate, s.peer()) && s.replica.Connection == "Connected" &&
		s.replica.Disk == "UpToDate" && s.replica.PeerDisk == "UpToDate"
}

func (s holderInputs) versionIsDue() bool {
	return !s.lossy && s.master.Answering && s.master.Epoch == s.authority.Epoch && s.master.MetadataID != 0 &&
		s.master.MetaVersion > s.recorded && s.now.Sub(s.recordedAt) >= s.interval
}
