package authority

import (
	"cmp"
	"slices"
	"time"

	"antler/api/resources"
)

// holderAction is one thing owed.
type holderAction int

const (
	holderIdle holderAction = iota
	holderRecordFormatted
	holderMarkUpToDate
	holderRecordVersion
	holderReleaseForSwitchover
	holderReleaseAfterFailure
)

// holderInputs is all that the choice depends on.
type holderInputs struct {
	record  resources.AuthorityStatusSpec
	replica resources.ReplicaStatusSpec
	master  resources.MasterStatusSpec
	// address: the floating address is still held here.
	address bool
	// lossy: the cluster accepts that a power cut loses acknowledged metadata,
	// so that versions may go back.
	lossy bool
	// recorded is the version last recorded, at recordedAt.
	recorded   uint64
	recordedAt time.Time
	interval   time.Duration
	now        time.Time
}

// nextHolderAction chooses what to do now.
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

// occasion of the handover.
func (s holderInputs) occasion() string {
	if s.record.Leaving {
		return "it goes down"
	}

	return "switchover to " + s.record.Target
}

// stopped: nothing of the serving role is left here.
func (s holderInputs) stopped() bool {
	return !s.master.Mounted && s.replica.Phase != resources.ReplicaPhaseUnknown && s.replica.Role != resources.RolePrimary && !s.address
}

// dead: no master runs here. The quorum may grant to another from then on: DRBD
// has no second primary, and the next one waits for this one to unmount before it
// parts from it. The phase of another epoch, or of an antlerd that has just started
// and not yet looked, says nothing: then the replica must be secondary, which it
// can't be under a master.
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

// failed says why this node can't serve in this epoch; "" if it can.
func (s holderInputs) failed() string {
	switch {
	case s.master.Phase == resources.MasterPhaseFailed && s.master.Epoch == s.record.Epoch:
		return s.master.Error
	case s.replica.FailedEpoch == s.record.Epoch:
		return cmp.Or(s.replica.Error, "the replica does not become primary")
	case s.replica.IOErrors > 0:
		// DRBD would go on over the network. The peer does it better, if it has
		// everything; if not, nobody serves before a person has decided.
		return "the replica's disk failed: " + s.replica.Error
	}

	return ""
}

// peer is the other replica that the quorum counts on, once DRBD is connected with that
// one; "" until then.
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
